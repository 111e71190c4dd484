package coordinator

import (
	"archive/zip"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// testdata/released.zip is the data directory of a coordinator of the first version, with a snapshot
// and a log entry after it. It was stopped while one job ran, one waited, one had succeeded and one
// was cancelled.
func TestReleasedDirectoryOpens(t *testing.T) { synctest.Test(t, testReleasedDirectoryOpens) }

func testReleasedDirectoryOpens(t *testing.T) {
	g := newGroup(t, 1)
	g.stop("c1")
	g.dirs["c1"] = t.TempDir()
	archive, err := zip.OpenReader("testdata/released.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	if err := os.CopyFS(g.dirs["c1"], archive); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time from a snapshot of this version
		g.start("c1", nil)
		g.leader()
		if ids := g.nodes["c1"].c.fsm.Clone().IDs(); ids.Own() == "" || !ids.Admit("unnamed") {
			t.Errorf("the ids after the upgrade: %q", ids)
		}
		phases := map[string]cluster.Phase{}
		for _, j := range g.nodes["c1"].c.fsm.Recent() {
			phases[j.ID] = j.Phase
		}
		want := map[string]cluster.Phase{"line-1": cluster.Succeeded, "long-2": cluster.Running, "next-3": cluster.Queued, "gone-4": cluster.Cancelled}
		if diff := cmp.Diff(want, phases); diff != "" {
			t.Errorf("-want +got:\n%s", diff)
		}
		done := g.get("c1", "line-1")
		if !strings.HasPrefix(done.WeightsSha256, "fddd710c") || len(done.History) != 3 || done.History[2].TrainLoss > 0.005 || len(done.Checkpoints) != 3 {
			t.Errorf("the job that succeeded: %v", done)
		}
		if done.Result.GetEpoch() != 2 || done.Result.GetTrainLoss() != done.History[2].TrainLoss {
			t.Errorf("its result: %v", done.Result)
		}
		next, err := g.nodes["c1"].c.fsm.Job("next-3")
		if err != nil || next.Events[len(next.Events)-1].Message != "after the snapshot" {
			t.Errorf("the entry after the snapshot: %v, %v", next, err)
		}
		g.snapshot("c1")
		g.stop("c1")
	}
	g.start("c1", nil)
	w := g.connect(&pb.Hello{WorkerId: "w1", Held: []*pb.Held{{JobId: "long-2", Cursor: &pb.Cursor{Epoch: 8}}}})
	if a := w.assignment(); a.JobId != "long-2" {
		t.Errorf("the worker gets %s, not the job that ran", a.JobId)
	}
	if id := g.submit("c1", "new"); id != "new-5" {
		t.Errorf("the next job is %s", id)
	}
}
