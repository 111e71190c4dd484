package sessions

import (
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The orders that suspend a job; pkg/cluster/suspend.go has the sequence.

// handOverAgain is the time after which a worker is asked again for a checkpoint that has not arrived.
const handOverAgain = 10 * time.Minute

// generationOf names a generation of the job with a key.
type generationOf struct {
	key    string
	number uint64
}

// saveOrder is an order to save a suspended job.
type saveOrder struct {
	generationOf
	orderly bool
}

// suspendLocked makes a member of a suspended job save its state and leave.
func (s *session) suspendLocked(j *cluster.Job) {
	order := saveOrder{generationOf{j.Key, j.Generation}, j.Orderly}
	if s.saving == order || s.vacated == order.generationOf || len(s.out) > queueLength/2 {
		return
	}
	s.saving = order
	delete(s.assigned, j.Key)
	delete(s.finishing, j.Key)
	s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: &pb.Release{
		JobId: j.Key, Generation: j.Generation, Reason: "the job is suspended", Orderly: j.Orderly, Save: true,
	}}})
}

// vacatedLocked records that the worker has left a suspended job, and has only the states on its disk.
func (s *session) vacatedLocked(g generationOf) {
	if g != s.saving.generationOf {
		return // repeated in a new session
	}
	s.vacated = g
	s.dropMemoryLocked(g.key)
}

// dropMemoryLocked records that the worker has no state of a job but those that it has reported to be on its disk.
func (s *session) dropMemoryLocked(key string) {
	delete(s.held, key)
	if at, ok := s.saved[key]; ok {
		s.held[key] = at
	}
}

// handOverLocked asks one worker to upload the checkpoint of a waiting job, if the coordinators lack it.
func (d *Dispatcher) handOverLocked(j *cluster.Job) {
	k := j.Handover()
	if k == nil {
		return
	}
	i := slices.IndexFunc(k.Workers, func(id string) bool { return d.sessions[id].hasCheckpointLocked(j.Key, k.Cursor) })
	if i < 0 {
		return
	}
	s := d.sessions[k.Workers[i]]
	if last, asked := s.handOvers[j.Key]; asked && last.cursor == k.Cursor && time.Since(last.at) < handOverAgain || len(s.out) > queueLength/2 {
		return
	}
	s.handOvers[j.Key] = handOver{k.Cursor, time.Now()}
	s.sendLocked(&pb.ConnectResponse{Message: &pb.ConnectResponse_Release{Release: &pb.Release{JobId: j.Key, Generation: j.Generation, HandOver: true}}})
}

// handOver records the last request for a checkpoint.
type handOver struct {
	cursor cluster.Cursor
	at     time.Time
}

// hasCheckpointLocked reports whether the worker, whose session may be nil, can upload a checkpoint.
func (s *session) hasCheckpointLocked(key string, at cluster.Cursor) bool {
	if s == nil || !s.connected || s.leaving {
		return false
	}
	saved, ok := s.saved[key]
	return ok && saved.Compare(at) >= 0
}
