package sessions

import (
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/replica"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// cancelledJob returns a job that has just been cancelled, and the session of its only worker.
func cancelledJob(t *testing.T) (*Dispatcher, *session, *cluster.Job) {
	d := NewDispatcher(idleTable(replica.New(), time.Now()), nil, nil)
	s, err := d.Enter(t.Context(), &pb.Hello{WorkerId: "w1", Address: "a:1", Incarnation: "i", Edition: buildinfo.Protocol})
	if err != nil {
		t.Fatal(err)
	}
	sentReleases(s)

	j := &cluster.Job{Key: "a-1.x"}
	j.Phase, j.Generation, j.Members = cluster.Cancelled, 1, []cluster.Member{{Worker: "w1", Incarnation: "i"}}
	return d, s, j
}

// sentReleases empties a worker's queue of orders, and returns the releases among them.
func sentReleases(s *session) (all []*pb.Release) {
	for len(s.out) > 0 {
		if r := (<-s.out).GetRelease(); r != nil {
			all = append(all, r)
		}
	}
	return all
}

func TestSkippingTheLastCheckpointAffectsOneGeneration(t *testing.T) {
	d, s, j := cancelledJob(t)
	d.SkipLastCheckpoint(j)
	for _, want := range []bool{false, true} {
		s.releaseLocked(j.Key, j)
		if sent := sentReleases(s); len(sent) != 1 || sent[0].Save != want || d.stillSaving(j) != want {
			t.Errorf("generation %d: sent %v, want Save to be %t", j.Generation, sent, want)
		}
		j.Generation++
	}
}

func TestJobThatIsDeletedDuringItsLastSaveLeavesNoFiles(t *testing.T) {
	d, s, j := cancelledJob(t)
	s.releaseLocked(j.Key, j)
	d.deleteLocked(s, map[string]*cluster.Job{j.Key: j}, nil)
	if sent := sentReleases(s); len(sent) != 1 || !sent[0].Save {
		t.Fatalf("sent %v before the deletion", sent)
	}

	for range 2 {
		d.deleteLocked(s, nil, []string{j.Key})
	}
	if sent := sentReleases(s); len(sent) != 1 || !sent[0].Deleted {
		t.Errorf("sent %v, want one order to delete the files", sent)
	}
	if d.stillSaving(j) {
		t.Error("a download would still wait for the checkpoint")
	}
}
