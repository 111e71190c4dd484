package daemon

import (
	"context"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// joinable are nodes whose coordinator admits workers with a token.
type joinable struct {
	*nodes
	authority string
	token     join.Token
	ahead     atomic.Int64 // of the coordinator's clock
}

func newJoinable(t *testing.T) *joinable {
	c := &joinable{authority: t.TempDir(), token: join.NewToken(true)}
	err := errors.Join(secure.GenerateCA(c.authority, time.Now().AddDate(-2, 0, 0)), secure.IssueUser(c.authority, "ada", secure.Admin, time.Now()))
	authority, err2 := secure.OpenAuthority(c.authority)
	if err := errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	c.token.Authority = authority.Fingerprint()
	conf := coordinator.Config{Authority: c.authority, Token: c.token.Text(), WorkerTTL: time.Minute}
	conf.Faults.Clock = func() time.Duration { return time.Duration(c.ahead.Load()) }
	c.nodes = newNodesWith(t, conf, secure.Files(c.authority, "ada"))
	return c
}

// command returns a worker that wants the name gpu, with its flags parsed.
func (c *joinable) command(dir string, args ...string) (*workerNode, *cobra.Command) {
	w, cmd := &workerNode{interval: 20 * time.Millisecond}, &cobra.Command{}
	w.addFlags(cmd.Flags())
	args = append(args, "--id", "gpu", "--threads", "1", "--log-level", "error", "--data-dir", filepath.Join(c.dir, dir))
	if err := cmd.ParseFlags(args); err != nil {
		c.t.Fatal(err)
	}
	return w, cmd
}

func (c *joinable) until(what string, ok func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatal("waited in vain until", what)
		}
	}
}

func TestCertificatesRenewWhileAJobRuns(t *testing.T) {
	c := newJoinable(t)
	for _, dir := range []string{"a", "b"} {
		w, cmd := c.command(dir, "--token", c.token.Text(), "--coordinators", c.address)
		c.run(func(ctx context.Context) error {
			cmd.SetContext(ctx)
			return w.run(cmd)
		})
	}
	id := c.submit()
	var job *pb.Job
	advance := func() {
		from := job.GetCursor().GetEpoch()
		c.until("the job advances", func() bool {
			job, _ = c.Job(t.Context(), id)
			return job.GetCursor().GetEpoch() > from
		})
	}
	advance()
	generation := job.Generation
	c.ahead.Store(int64(40 * day))
	c.until("both workers have new certificates", func() bool {
		nodes, _ := c.Nodes(t.Context())
		renewed := 0
		for _, w := range nodes.GetWorkers() {
			if w.CertificateEnds.AsTime().After(time.Now().Add(400 * day)) {
				renewed++
			}
		}
		return renewed == 2
	})
	job, _ = c.Job(t.Context(), id)
	if advance(); job.Generation != generation {
		t.Errorf("the renewal took the job from generation %d to %d", generation, job.Generation)
	}
	if _, err := c.Cancel(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	id, job = c.submit(), nil // its ring has new connections
	advance()
}

func TestWorkerReturns(t *testing.T) {
	c := newJoinable(t)
	dir := join.NodeDir(filepath.Join(c.dir, "w"))
	enter := func(failure string, args ...string) (key string) {
		t.Helper()
		w, cmd := c.command("w", args...)
		err := w.setUpIdentity(t.Context(), cmd.Flags(), zap.NewNop())
		if (err != nil) != (failure != "") || err != nil && !strings.Contains(err.Error(), failure) {
			t.Fatalf("got %v, want the failure %q", err, failure)
		}
		if err == nil && (w.conf.Listener.Close() != nil || w.conf.ID != "gpu" || w.conf.Coordinators[0] != c.address) {
			t.Fatalf("worker %s of %v", w.conf.ID, w.conf.Coordinators)
		}
		text, _ := os.ReadFile(join.Files(dir, secure.Config{}).Key)
		return string(text)
	}
	user, unknown := c.token, join.NewToken(true)
	user.Worker, unknown.Authority = false, c.token.Authority
	enter("is for a user, not for a worker", "--token", user.Text())
	key := enter("", "--token", c.token.Text(), "--coordinators", c.address)
	for _, args := range [][]string{nil, {"--token", unknown.Text()}, {"--token", filepath.Join(c.dir, "deleted")}} {
		enter("", args...)
	}
	enter("is from another cluster", "--coordinators", newJoinable(t).address)

	// It was off for 13 months.
	record, err := os.ReadFile(filepath.Join(dir, "cluster.json"))
	_, err2 := join.Issue(dir, c.authority, secure.Subject{Name: "gpu", Role: secure.Worker}, nil, time.Now().AddDate(0, -13, 0))
	if err := errors.Join(err, err2, os.WriteFile(filepath.Join(dir, "cluster.json"), record, 0o600)); err != nil {
		t.Fatal(err)
	}
	enter("the certificate of gpu expired on")
	if enter("", "--token", c.token.Text()) != key {
		t.Error("the key of an expired certificate was replaced")
	}

	spare := c.newToken() // replaces the first in the worker's settings
	c.until("the cluster knows that the worker has it", func() bool {
		enter("", "--token", spare)
		all, _ := c.Identities(t.Context())
		return len(all) == 1 && slices.ContainsFunc(all[0].SpareTokenIds, func(id string) bool { return strings.Contains(spare, id) })
	})
	if err := c.Revoke(t.Context(), &pb.RevokeRequest{Name: "gpu"}); err != nil {
		t.Fatal(err)
	}
	enter("which was revoked: get a new token")
	for _, token := range []string{c.token.Text(), spare} {
		enter("was revoked: ask an administrator for a new one", "--token", token)
	}
	if enter("", "--token", c.newToken()) == key {
		t.Error("the key of a revoked certificate was kept")
	}
}

func (c *joinable) newToken() string {
	token := join.NewToken(true)
	token.Authority = c.token.Authority
	if _, err := c.CreateToken(c.t.Context(), &pb.CreateTokenRequest{Id: token.ID, SecretSha256: token.Hash(), Role: "worker", ValidSeconds: 3600}); err != nil {
		c.t.Fatal(err)
	}
	return token.Text()
}

func TestWorkerOnAHostWithAnyName(t *testing.T) {
	for host, want := range map[string]string{"": "worker", "b\xfcro": "b-ro", "büro pc": "büro pc"} {
		w, cmd := &workerNode{}, &cobra.Command{}
		w.addFlags(cmd.Flags())
		w.conf.ID = host // the default of --id
		if err := w.setUpIdentity(t.Context(), cmd.Flags(), zap.NewNop()); err != nil || w.conf.ID != want {
			t.Errorf("on %q the worker is %q: %v", host, w.conf.ID, err)
		}
	}
}

func TestFilesWithTheTokenArePrivate(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string][]string{"": nil, file: {file}, join.NewToken(true).Text(): {"worker.yaml"}} {
		flags := new(cobra.Command).Flags()
		flags.String("token", token, "")
		flags.String("config", "worker.yaml", "")
		if got := tokenFiles(flags); !slices.Equal(got, want) {
			t.Errorf("--token %q: %q, want %q", token, got, want)
		}
	}
}

// The names that the former cluster has revoked are those of other machines in the new one.
func TestWorkerMovesWithoutItsRevocations(t *testing.T) {
	old, c := newJoinable(t), newJoinable(t)
	enter := func(to *joinable) *secure.RevocationList {
		w, cmd := c.command("w", "--token", to.token.Text(), "--coordinators", to.address)
		if err := w.setUpIdentity(t.Context(), cmd.Flags(), zap.NewNop()); err != nil {
			t.Fatal(err)
		}
		list, err := secure.OpenRevocations(&w.conf.Secure, w.conf.DataDir)
		if err := errors.Join(err, w.conf.Listener.Close()); err != nil {
			t.Fatal(err)
		}
		return list
	}
	ada, err := secure.ReadCertificate(secure.Files(c.authority, "ada").Cert)
	if err := errors.Join(err, enter(old).Add([]secure.Revocation{{Name: "ada", At: time.Now()}})); err != nil {
		t.Fatal(err)
	}
	if chains := [][]*x509.Certificate{{ada}}; enter(old).Check(chains) == nil || enter(c).Check(chains) != nil {
		t.Error("a revocation must count after a restart, and not after a move")
	}
}
