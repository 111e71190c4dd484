package sessions

import (
	"context"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// This file sends the orders that suspend a job, which means that its workers save a checkpoint and become free for
// other jobs. internal/cluster/suspend.go describes the whole sequence. The workers of a cancelled job save a checkpoint in
// the same way.

// handOverAgain is how long the leader waits for a requested checkpoint upload before it asks the worker again.
const handOverAgain = 10 * time.Minute

// generationOf identifies one generation (a fixed set of workers) of a job.
type generationOf struct {
	key    string
	number uint64
}

// saveOrder is an order to checkpoint and leave a job that is being suspended.
type saveOrder struct {
	generationOf
	orderly bool
}

// suspendLocked orders a worker of a job that is being suspended to save a checkpoint and leave the job.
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

// vacatedLocked records that the worker has left a suspended job. The worker has dropped the job's state from memory,
// and keeps only its checkpoints.
func (s *session) vacatedLocked(g generationOf) {
	if g != s.saving.generationOf {
		return // Ignore a confirmation that the worker repeats from an earlier session.
	}
	s.vacated = g
	s.dropMemoryLocked(g.key)
}

// savesOnCancel reports whether a job has been cancelled and its workers should save their last step. Trials do not,
// because their search cancels them routinely. Nor do jobs that a client program steers or feeds, because that program
// may have failed in the middle of a step or callback.
func savesOnCancel(j *cluster.Job) bool {
	return j.Phase == cluster.Cancelled && j.Search == "" && !j.Supervised && !j.Fed
}

// SkipLastCheckpoint keeps the current workers of a job from saving its last step. Call it before the job is cancelled.
func (t *Table) SkipLastCheckpoint(j *cluster.Job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, m := range j.Members {
		if s := t.sessions[m.Worker]; s != nil {
			s.discards = generationOf{j.Key, j.Generation}
		}
	}
}

// savePoll is how often AwaitLastCheckpoint checks on the workers.
const savePoll = 20 * time.Millisecond

// AwaitLastCheckpoint waits until the connected workers of a cancelled job have reported the checkpoint of their last
// step, or until ctx ends. It returns at once for any other job.
func (t *Table) AwaitLastCheckpoint(ctx context.Context, j *cluster.Job) {
	for savesOnCancel(j) && t.stillSaving(j) {
		if ctxtime.Sleep(ctx, savePoll) != nil {
			return
		}
	}
}

func (t *Table) stillSaving(j *cluster.Job) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(j.Members, func(m cluster.Member) bool {
		s := t.sessions[m.Worker]
		if s == nil || !s.connected || s.leaving {
			return false
		}
		generation, assigned := s.assigned[j.Key]
		return assigned && generation <= j.Generation || s.saving.key == j.Key && s.vacated != s.saving.generationOf
	})
}

// dropMemoryLocked records that the worker no longer has a job's training state in memory. Only the checkpoints that it
// has reported remain.
func (s *session) dropMemoryLocked(key string) {
	delete(s.held, key)
	if at, ok := s.saved[key]; ok {
		s.held[key] = at
	}
}

// handOverLocked asks one worker to upload the checkpoint of a job that is waiting for workers, if the coordinators
// have no copy. The job can then continue on any worker.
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

// handOver records which checkpoint a worker was last asked to upload, and when.
type handOver struct {
	cursor cluster.Cursor
	at     time.Time
}

// hasCheckpointLocked reports whether the worker is connected and has a checkpoint of the job at the given position or
// later. s may be nil.
func (s *session) hasCheckpointLocked(key string, at cluster.Cursor) bool {
	if s == nil || !s.connected || s.leaving {
		return false
	}
	saved, ok := s.saved[key]
	return ok && saved.Compare(at) >= 0
}
