package coordinator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A short job may end before anybody looks. A warning about its model stays, one about a worker does not.
func TestUnderflowWarningOutlastsTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		id := g.submit(g.leader(), "a")
		w := g.connect(&pb.Hello{WorkerId: "w1"})
		a := w.assignment()
		for _, n := range []*pb.Note{
			{JobId: id, Topic: wire.TopicUnderflow, Message: "the gradient underflows"},
			{JobId: id, Topic: "saving checkpoints", Message: "the disk is full"},
		} {
			w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: n}})
		}
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_JobDone{JobDone: &pb.JobDone{JobId: id, Generation: a.Generation, WeightsSha256: "beef"}}})
		g.eventually("success", func() bool { return g.get("c1", id).State == pb.JobState_JOB_STATE_SUCCEEDED })
		got := slices.DeleteFunc(g.get("c1", id).Warnings, func(text string) bool { return !strings.HasPrefix(text, "worker ") })
		if want := []string{"worker w1: the gradient underflows"}; !slices.Equal(got, want) {
			t.Errorf("warnings %q, want %q", got, want)
		}
	})
}
