package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestReasonNamesWhoCancelled(t *testing.T) { synctest.Test(t, testReasonNamesWhoCancelled) }

func testReasonNamesWhoCancelled(t *testing.T) {
	g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ada": secure.Admin})
	node, leader := g.follower(), g.nodes[g.leader()].c
	g.eventually("upgrade of the log", func() bool { return leader.fsm.Clone().Writes(buildinfo.LogVersion) })
	sue, ada := g.as(dir, "sue", node), g.as(dir, "ada", node)

	job, err := pb.NewJobsClient(sue).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a")})
	if err != nil {
		t.Fatal(err)
	}
	cancelled, err := pb.NewJobsClient(ada).Cancel(g.ctx(), &pb.CancelRequest{JobId: job.JobId})
	if got := cancelled.GetJob().GetReason(); got != "cancelled by ada" {
		t.Errorf("the job has the reason %q, %v", got, err)
	}
	if _, err := pb.NewJobsClient(sue).Resume(g.ctx(), &pb.ResumeRequest{JobId: job.JobId}); err != nil {
		t.Fatal(err)
	}
	var log string
	for _, e := range leader.fsm.Jobs()[0].Events {
		log += e.Message + "\n"
	}
	for _, text := range []string{"submitted", "submitted by sue", "cancelled", "cancelled by ada", "resumed", "starts from the beginning"} {
		if strings.Count(log, text) != 1 {
			t.Errorf("%q is not once in the log:\n%s", text, log)
		}
	}

	leader.checker.Prepare = leader.checker.Receive
	upload := flatsUpload(t, "")
	if _, err = upload.Send(g.ctx(), sue, func(int64, int64) {}); err == nil {
		_, err = pb.NewDataSetsClient(sue).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: upload.ID})
	}
	if err != nil {
		t.Fatal(err)
	}
	search, err := pb.NewSearchesClient(sue).Submit(g.ctx(), flatsSearch("{trials: 2, fields: {seed: [1, 2]}}"))
	if err != nil {
		t.Fatal(err)
	}
	g.eventually("job of a trial", func() bool { return len(leader.fsm.Jobs()) > 1 })
	ended, err := pb.NewSearchesClient(ada).Cancel(g.ctx(), &pb.CancelSearchRequest{SearchId: search.SearchId})
	if got := ended.GetSearch().GetReason(); got != "cancelled by ada" {
		t.Errorf("the search has the reason %q, %v", got, err)
	}
	if trial := leader.fsm.Jobs()[1]; trial.Phase != cluster.Cancelled || trial.Reason != "its search was cancelled by ada" {
		t.Errorf("the trial is %s with the reason %q", trial.Phase, trial.Reason)
	}
}

func TestOnlyJobsThatMayContinueSaveOnCancel(t *testing.T) {
	for _, c := range []struct {
		name, attachKey string
		cause           pb.CancelRequest_Cause
		saves           bool
	}{
		{"a user cancels", "", pb.CancelRequest_CAUSE_UNSPECIFIED, true},
		{"the client can come back", "ada@laptop", pb.CancelRequest_CAUSE_INTERRUPTED, true},
		{"the client cannot come back", "", pb.CancelRequest_CAUSE_INTERRUPTED, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 1)
			leader := g.leader()
			g.eventually("upgrade of the log", func() bool { return g.nodes[leader].c.fsm.Clone().Writes(buildinfo.LogVersion) })
			job, err := g.jobs(leader).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte("a"), AttachKey: c.attachKey})
			if err != nil {
				t.Fatal(err)
			}
			w := g.connect(&pb.Hello{WorkerId: "w1"})
			w.progress(w.assignment(), 0, 3)

			if _, err := g.jobs(leader).Cancel(g.ctx(), &pb.CancelRequest{JobId: job.JobId, Cause: c.cause, Lease: job.Lease}); err != nil {
				t.Fatal(err)
			}
			if r := w.release(); r.Save != c.saves {
				t.Errorf("%s: the worker got %v", c.name, r)
			}
		})
	}
}
