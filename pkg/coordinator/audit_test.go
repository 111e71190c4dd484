package coordinator

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// notAudited lists the RPCs that are left out of the log of changes, apart from the read-only ones.
// RPCs that only machines may call are never logged.
var notAudited = []string{
	// These change nothing.
	"Group/State", "History/Trace", "Planning/Survey", "Uploads/CheckRoom", "Uploads/Describe", "Files/Missing", "Supervision/Weights",
	// These carry the data and the progress of a job. Its submission is logged.
	"Files/Send", "Pending/Announce", "Pending/Withdraw", "Calls/Collect", "Feed/Poll", "Feed/Append", "Supervision/Poll", "Storage/Commit",
	// The caller has no name until the handler has chosen one, so the handler logs it.
	"Admission/Join",
}

// Whoever adds an RPC that users may call must decide whether it is logged.
func TestEveryMethodIsAuditedOrExempt(t *testing.T) {
	audits := 0
	protoregistry.GlobalFiles.RangeFilesByPackage("lockstep.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for k := range service.Methods().Len() {
				name := fmt.Sprintf("%s/%s", service.Name(), service.Methods().Get(k).Name())
				policy := rpcPolicies["/lockstep.v1."+name]
				fields, audited := policy.audit, policy.audit != nil
				exempt := policy.readOnly || slices.Contains(notAudited, name) || policy.role == secure.Machine
				if audited == exempt {
					t.Errorf("%s must be exactly one of these: audited (if it changes the cluster), read-only, or listed in notAudited", name)
				}
				if audited {
					audits++
				}
				if audited && service.Methods().Get(k).IsStreamingClient() && len(fields) > 0 {
					t.Errorf("%s is a stream, whose fields cannot be logged", name)
				}
			}
		}
		return true
	})
	if audits == 0 {
		t.Error("found no methods")
	}
}

// Each change is logged once with its user, whether it reaches the leader through a follower or through the web UI.
func TestChangesAreLogged(t *testing.T) { synctest.Test(t, testChangesAreLogged) }

func testChangesAreLogged(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	if err := errors.Join(secure.GenerateCA(dir, now), secure.Issue(dir, "machine", nil, now),
		secure.IssueUser(dir, "sue", secure.Submit, now), secure.IssueUser(dir, "ada", secure.Admin, now)); err != nil {
		t.Fatal(err)
	}
	core, logs := observer.New(zap.InfoLevel)
	g := newGroup(t, 2, func(c *Config) { c.Security, c.Authority, c.Log = secure.Files(dir, "machine"), dir, zap.New(core) })
	node := g.follower()
	sue, ada := g.as(dir, "sue", node), g.as(dir, "ada", node)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(pb.NewJobsClient(sue).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a"), ValidateOnly: true}))
	must(pb.NewJobsClient(sue).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a"), Overrides: []string{"data.train=https://host/?key=secret"}}))
	must(pb.NewJobsClient(sue).List(g.ctx(), &pb.ListRequest{}))
	if _, err := pb.NewSearchesClient(sue).Cancel(g.ctx(), &pb.CancelSearchRequest{SearchId: "a-1"}); err == nil {
		t.Error("a job was cancelled as a search")
	}
	if _, err := pb.NewDataSetsClient(sue).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: flatsUpload(t, "").ID}); dataMissing(err) == nil {
		t.Errorf("a dataset without its files: %v", err)
	}
	g.post(dir, "ada", node, "/api/jobs/a-1/cancel", "")
	must(pb.NewHistoryClient(sue).Delete(g.ctx(), &pb.DeleteRequest{JobId: "a-1"}))
	must(pb.NewGroupClient(sue).Limit(g.ctx(), &pb.LimitRequest{}))
	must(pb.NewGroupClient(ada).Limit(g.ctx(), &pb.LimitRequest{User: "sue", Jobs: new(int32(3))}))
	must(pb.NewTokensClient(ada).Create(g.ctx(), &pb.CreateTokenRequest{Id: "abcd2345", SecretSha256: strings.Repeat("5e", 32), Role: "worker", ValidSeconds: 60}))
	if _, err := pb.NewMaintenanceClient(ada).Drain(g.ctx(), &pb.DrainRequest{WorkerIds: []string{"w1", "w2"}}); err == nil {
		t.Error("unknown workers were drained")
	}

	var got []string
	for _, entry := range logs.FilterFieldKey("call").All() {
		fields := entry.ContextMap()
		delete(fields, "error")
		got = append(got, fmt.Sprint(entry.Message, " ", fields))
	}
	want := []string{
		"change map[by:sue call:Jobs/Submit job_id:a-1]",
		"change map[by:ada call:Jobs/Cancel job_id:a-1]",
		"change map[by:sue call:History/Delete job_id:a-1]",
		"change map[by:ada call:Group/Limit jobs:3 user:sue]",
		"change map[by:ada call:Tokens/Create id:abcd2345 role:worker valid_seconds:60]",
		"change failed map[by:ada call:Maintenance/Drain code:NotFound worker_ids:w1,w2]",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("log (-want +got):\n%s", diff)
	}
}

func TestOnlyRenewalsThatIssueACertificateOrFailAreLogged(t *testing.T) {
	r := &pb.RenewRequest{}
	if !changesNothing(r, &pb.Credentials{}, nil) {
		t.Error("a certificate that is not due is logged")
	}
	if changesNothing(r, &pb.Credentials{Certificate: []byte("new")}, nil) || changesNothing(r, nil, errors.New("revoked")) {
		t.Error("a renewal is not logged")
	}
}
