package worker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// simulation is a cluster in which run acts as the coordinator. See simworld_test.go.
type simulation struct {
	t       *testing.T
	net     *simNet
	workers []*simWorker
	// revive makes dead workers restart, with their disks.
	revive bool
	// waitFor is the minimum number of workers for a generation.
	waitFor int
	// joinAfter is the number of checkpoints after which the last workers join, latecomers of them.
	joinAfter, latecomers int

	generation uint64
	newest     *pb.Checkpoint
	saved      map[string]string // sha256 by cursor
	done       *pb.JobDone
	curve      []int64 // the steps that were reported
}

func newSimulation(t *testing.T, workers int) *simulation {
	s := &simulation{t: t, net: &simNet{rings: map[string]*simRing{}, workers: map[string]*simWorker{}}, saved: map[string]string{}, waitFor: 1, latecomers: 1}
	for i := range workers {
		w := &simWorker{net: s.net, id: fmt.Sprintf("w%d", i), disk: map[checkpoint.Cursor][]byte{}}
		s.workers = append(s.workers, w)
		s.net.workers[w.id] = w
	}
	return s
}

// run acts as the coordinator until the job is done, and returns the report of rank 0.
func (s *simulation) run() *pb.JobDone {
	for _, w := range s.workers {
		w.start()
	}
	defer func() {
		for _, w := range s.workers {
			w.now.Load().kill()
			<-w.now.Load().stopped
		}
	}()
	var members []*simWorker
	deadline := time.Now().Add(10 * time.Minute)
	for s.done == nil {
		if time.Now().After(deadline) {
			s.t.Errorf("the job hangs at generation %d", s.generation)
			return nil
		}
		again := s.listen()
		now, restarted := s.present()
		again = again || restarted
		if s.done == nil && len(now) >= s.waitFor && (again || !slices.Equal(now, members)) {
			members = now
			s.assign(members)
		}
		time.Sleep(3 * time.Millisecond)
	}
	return s.done
}

// present returns the workers that are alive, and whether any of them has restarted.
func (s *simulation) present() (live []*simWorker, restarted bool) {
	for i, w := range s.workers {
		if p := w.now.Load(); !p.alive() && s.revive {
			<-p.stopped
			if len(w.killNext) > 0 {
				w.killAt.Store(w.points.Load() + w.killNext[0])
				w.killNext = w.killNext[1:]
			}
			w.start()
			restarted = true
		}
		if w.now.Load().alive() && (i < len(s.workers)-s.latecomers || len(s.saved) >= s.joinAfter) {
			live = append(live, w)
		}
	}
	return live, restarted
}

// assign starts the next generation.
func (s *simulation) assign(members []*simWorker) {
	s.generation++
	a := &pb.Assignment{JobId: simID, Generation: s.generation, Checkpoint: s.newest}
	for rank, lanes := range shard.AssignLanes(simLanes, len(members), nil) {
		m := &pb.Member{WorkerId: members[rank].id, Address: members[rank].id}
		for _, l := range lanes {
			m.Lanes = append(m.Lanes, int32(l))
		}
		a.Members = append(a.Members, m)
	}
	for _, w := range members {
		select {
		case w.now.Load().orders <- session.Order{Assignment: a}:
		case <-w.now.Load().dead:
		}
	}
}

// listen handles the messages of the workers. It reports whether the ring of the current
// generation broke.
func (s *simulation) listen() (again bool) {
	for _, w := range s.workers {
		for p := w.now.Load(); p.alive(); {
			s.draw(p.reporter.take(false))
			m := p.outbox.Next()
			if m == nil {
				break
			}
			switch m := m.Message.(type) {
			case *pb.ConnectRequest_RingBroken:
				again = again || m.RingBroken.Generation == s.generation
			case *pb.ConnectRequest_JobFailed:
				s.t.Errorf("%s: job failed: %s", w.id, m.JobFailed.Error)
			case *pb.ConnectRequest_JobDone:
				if m.JobDone.Generation == s.generation {
					s.done = m.JobDone
				}
			case *pb.ConnectRequest_CheckpointSaved:
				s.register(w, m.CheckpointSaved)
			}
		}
	}
	return again
}

// register records a checkpoint, and checks that it is the same on all workers.
func (s *simulation) register(w *simWorker, c *pb.CheckpointSaved) {
	at := positionOf(c.Cursor)
	if known, ok := s.saved[at.String()]; ok && known != c.Sha256 {
		s.t.Errorf("%s: checkpoint at %s has sha256 %.8s, others have %.8s", w.id, at, c.Sha256, known)
	}
	s.saved[at.String()] = c.Sha256
	if s.newest == nil || positionOf(s.newest.Cursor).compare(at) < 0 {
		s.newest = &pb.Checkpoint{Cursor: c.Cursor, Sha256: c.Sha256}
	}
	if positionOf(s.newest.Cursor) == at {
		s.newest.WorkerIds = append(s.newest.WorkerIds, w.id)
	}
}
