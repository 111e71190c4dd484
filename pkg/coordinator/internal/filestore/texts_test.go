package filestore

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

func largeJob() *cluster.Submit {
	op := submission(0)
	op.Spec, op.TrainManifest = bytes.Repeat([]byte("s"), maxInline+1), append([]byte(`{"fit":{"interactions":{}}}`), bytes.Repeat([]byte(" "), maxInline)...)
	return op
}

// wantStored checks that a job has the texts of largeJob, but not in the state.
func (m member) wantStored(j *cluster.Job) {
	m.g.t.Helper()
	whole, err := m.LoadJob(m.g.t.Context(), j)
	if m.g.must(err); j.Spec != nil || j.TrainManifest != nil || !bytes.Equal(whole.Spec, largeJob().Spec) || !j.HoldsRecords() {
		m.g.t.Errorf("%d bytes in the state and %d in the store; holds records: %t", len(j.Spec)+len(j.TrainManifest), len(whole.Spec), j.HoldsRecords())
	}
}

func TestTextsNeedAQuorum(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, full := g.add("c1", 0, true), g.add("c2", 100, true)
		if _, err := c1.Propose(t.Context(), largeJob()); err == nil || len(c1.allJobs()) > 0 {
			t.Fatalf("queued with one copy of two: %v", err)
		}
		full.lead()
		if err := full.EnsureRoom(largeJob()); !errors.Is(err, blobstore.ErrFull) {
			t.Errorf("room in a full store: %v", err)
		}
		c3 := g.add("c3", 0, true)
		_, err := c1.Propose(t.Context(), largeJob())
		g.must(err)
		c1.stop()
		full.wantStored(full.allJobs()[0])
		c3.stop()
		if _, err := full.LoadJob(t.Context(), full.allJobs()[0]); err == nil || errors.Is(err, ErrTextLost) {
			t.Errorf("while those with a copy are down: %v", err)
		}
	})
}

func TestTextsLiveAsLongAsTheirJob(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, c2, c3 := g.add("c1", 0, true), g.add("c2", 0, false), g.add("c3", 0, false)
		id, err := c1.Propose(t.Context(), largeJob())
		if g.must(err); c2.Backlog().GetFiles() != 2 {
			t.Errorf("backlog %v", c2.Backlog())
		}
		c2.runFor(3 * copyEvery)
		g.must(c1.Supply(t.Context(), "c3", "c3:1"))
		time.Sleep(2 * leaseTime)
		for i, op := range []cluster.Op{&cluster.Start{Job: id, Generation: 1, Members: []cluster.Member{{Worker: "w1", Lanes: []int{0}}}},
			&cluster.Done{Job: id, Generation: 1, WeightsSHA: "beef"}, &cluster.Archive{Job: id}, &cluster.Delete{Job: id}} {
			_, err := g.propose(op)
			g.must(err)
			for _, m := range []member{c1, c2, c3} {
				if m.outputs.collect(); m.Blobs.Used()/maxInline != int64(min(3-i, 2)) {
					t.Errorf("after %T %s has %d bytes", op, m.conf.ID, m.Blobs.Used())
				}
			}
		}
	})
}

func TestTextsOfAnEarlierRelease(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, old := g.add("c1", 0, true), largeJob()
		old.RequestID = "once"
		id, err := g.propose(old)
		g.must(err)
		backup, err := c1.Backup(t.Context(), c1.state())
		g.must(err)
		restored, err := c1.Unpack(t.Context(), backup, func(*cluster.State) error { return nil })
		g.must(err)
		c1.outputs.collect() // before the state names them
		c1.wantStored(restored.Jobs()[0])
		if again, err := c1.Propose(t.Context(), old); again != id {
			t.Errorf("the repeated request gives %q, %v", again, err)
		}
		g.must(c1.moveTexts(t.Context(), c1.state(), g.propose))
		c1.wantStored(c1.allJobs()[0])
	})
}
