package coordinator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/peer"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The error for an unknown column quotes the first line of the file.
func TestErrorsQuoteOnlyReadableFiles(t *testing.T) {
	dir := t.TempDir()
	conf := Config{DataDir: filepath.Join(dir, "c1"), PageToken: filepath.Join(dir, "token"), Security: secure.Config{CA: "ca", Cert: "cert", Key: filepath.Join(dir, "key")}}
	conf.selfTest = intake.SelfTest
	conf.Authority, conf.Private = dir, []string{filepath.Join(dir, "for-workers")}
	key := filepath.Join(dir, "ca-key.pem")
	if err := errors.Join(os.WriteFile(key, nil, 0o600), os.Link(key, filepath.Join(dir, "signing"))); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"t.csv", "c1/note", "token", "key", "for-workers", "signing"} {
		if err := errors.Join(os.MkdirAll(conf.DataDir, 0o700), os.WriteFile(filepath.Join(dir, file), []byte("first,confidential\n1,2\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
		text := "{name: t, data: {format: csv, train: " + file + ", target: y}, model: [dense: 1], loss: mse, optimizer: sgd, epochs: 1, global_batch: 8}"
		for _, user := range []struct {
			role     secure.Role
			roots    []string
			readable string
		}{{secure.Submit, nil, ""}, {secure.Submit, []string{dir}, "t.csv"}, {secure.Admin, nil, "t.csv"}} {
			conf.DataRoots = user.roots
			ctx := peer.NewContext(t.Context(), &peer.Peer{AuthInfo: auth.Caller{Role: user.role}})
			_, err := (&Coordinator{fsm: replica.New(), conf: conf, files: new(filestore.Store), intake: intake.New(conf.Kinds, conf.Children, 0, nil)}).newChecker().Receive(ctx, &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: dir})
			quoted := strings.Contains(fmt.Sprint(err), "confidential")
			if quoted != (file == user.readable) || !quoted && !errors.As(err, new(*intake.MissingData)) {
				t.Errorf("%s for %+v: %v", file, user, err)
			}
		}
	}
}

func TestCheckedShardsSurviveAFullDiskUntilTheyAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		leader, conn := g.nodes[g.leader()].c, g.dial(g.leader())
		leader.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
			defer leader.files.Blobs.Reclaim()
			return leader.checker.Receive(ctx, r)
		}

		r := flatsSearch("{method: grid, fields: {seed: [5, 6]}}")
		r.Job.JobYaml, r.Job.DataRoot = []byte(strings.Replace(flatsJob, "{name: flats, ", "{", 1)), t.TempDir()
		written := os.WriteFile(filepath.Join(r.Job.DataRoot, "train.csv"), []byte(flats), 0o600)
		_, submitted := pb.NewJobsClient(conn).Submit(g.ctx(), r.Job)
		_, searched := pb.NewSearchesClient(conn).Submit(g.ctx(), r)
		if err := errors.Join(written, submitted, searched); err != nil {
			t.Fatal(err)
		}

		g.eventually("a trial", func() bool { return len(leader.fsm.Recent()) > 1 })
		for _, j := range leader.fsm.Recent() {
			if j.Shards == "" {
				t.Errorf("job %s has no shards", j.ID)
			}
		}
		g.eventually("the release of the cache", func() bool {
			leader.files.Blobs.Reclaim()
			left, _ := filepath.Glob(filepath.Join(leader.conf.preparedDir(), "*.shard"))
			return len(left) == 0
		})
	})
}
