package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// saveFunc saves a state. It may call written once it no longer reads the tensors; until then, or until it
// returns, they do not change.
type saveFunc func(s *checkpoint.State, written func()) (checkpoint.Entry, error)

// saver writes checkpoints of one job from the replica's own memory. Training waits until the operating
// system has the bytes, and continues while a goroutine hashes and syncs them. If the previous checkpoint
// is still being synced, the next one waits for it, so a slow disk slows down training.
type saver struct {
	job     string
	save    saveFunc
	outbox  *session.Outbox
	log     *zap.Logger
	warning *warning

	idle chan struct{} // holds one token while nothing is being written
	at   position      // only the holder of the token may use this and what follows
	err  error         // the result of the last write

	newest  atomic.Pointer[position] // the newest checkpoint on the disk; nil if none
	sealing atomic.Int64             // the time.Duration for writing and hashing it

	// Only the current generation uses these.
	unsaved time.Duration // training time since the last checkpoint
	pause   time.Duration // of training for it; 0 if unknown
}

func newSaver(job string, save saveFunc, out *session.Outbox, log *zap.Logger) *saver {
	s := &saver{job: job, save: save, outbox: out, log: log, warning: newWarning("saving checkpoints", out), idle: make(chan struct{}, 1)}
	s.idle <- struct{}{}
	return s
}

// start writes the state, unless it is already on the disk, and returns when the replica may change again.
func (s *saver) start(ctx context.Context, t *task, r *replica) error {
	select {
	case <-s.idle:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if last := s.newest.Load(); last != nil && *last == r.at || r.beforeRefit(t.span) {
		s.idle <- struct{}{}
		return nil
	}
	state, err := viewOf(t, r)
	if err != nil {
		s.idle <- struct{}{}
		return err
	}
	began := time.Now()
	s.at, state.Sealed = r.at, func() { s.sealing.Store(int64(time.Since(began))) }
	done := make(chan struct{})
	written := sync.OnceFunc(func() { close(done) })
	go func() {
		s.write(state, written)
		written()
		s.idle <- struct{}{}
	}()
	<-done // even if ctx ends: a state that changed meanwhile would be saved with a valid seal
	return nil
}

func viewOf(t *task, r *replica) (_ *checkpoint.State, err error) {
	defer panics.Catch(&err)
	return r.view(t)
}

func (s *saver) write(state *checkpoint.State, written func()) {
	entry, err := s.saved(state, written)
	s.err = err
	if err != nil {
		s.log.Error("could not save a checkpoint", zap.Stringer("at", s.at), zap.Error(err))
		s.warning.raise(s.job, fmt.Sprintf("could not save the checkpoint at %s: %v; check that disk. The job goes on; on a cluster, its state goes to the coordinators if there is memory for a copy", s.at, err))
		return
	}
	s.warning.withdraw(s.job)
	at := s.at
	s.newest.Store(&at)
	s.log.Info("checkpoint saved", zap.Stringer("at", at), zap.String("path", entry.Path))
	s.outbox.Fact(s.job, factSaved, savedMessage(s.job, entry, false))
}

func (s *saver) saved(state *checkpoint.State, written func()) (entry checkpoint.Entry, err error) {
	defer panics.Catch(&err)
	return s.save(state, written)
}

// wait waits until the current write has ended, and returns its panic, if any. An error of the disk is
// only a warning.
func (s *saver) wait(ctx context.Context) error {
	select {
	case <-s.idle:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := s.err
	s.idle <- struct{}{}
	if errors.As(err, new(*panics.Error)) {
		return err
	}
	return nil
}

// close waits for the current write. The saver cannot be used after it.
func (s *saver) close() { <-s.idle }

// Unless a job sets checkpoint.every, it saves by time.
const (
	// saveFactor is how many times longer than a checkpoint the training before it takes: 3 % are spent on saving.
	saveFactor = 33
	// minSaveInterval is the least time between two checkpoints within an epoch.
	minSaveInterval = time.Minute
	// maxUnsaved is the work at risk, unless saving that often would take more than 1/minSaveFactor of the time.
	maxUnsaved    = 9 * time.Minute
	minSaveFactor = 10
	// smallState is the size up to which saving takes milliseconds, and is done after every epoch.
	smallState = 4 << 20
	// assumedDiskSpeed, in bytes per second, stands in for the first measurement.
	assumedDiskSpeed = 500 << 20
)

// checkpointDue reports whether to save now, given the training time since the last checkpoint, and how long
// a step and a checkpoint take.
func checkpointDue(unsaved, step, pause time.Duration, epochEnded bool) bool {
	cheap := unsaved >= saveFactor*pause && (epochEnded || unsaved >= minSaveInterval)
	urgent := unsaved+step > maxUnsaved && unsaved >= minSaveFactor*pause
	return unsaved > 0 && (cheap || urgent)
}

func (g *generation) savesByTime() bool     { return g.task.checkpointEvery == 0 }
func (g *generation) savesEveryEpoch() bool { return g.savesByTime() && g.replica.bytes <= smallState }

// expectedPause returns what the next checkpoint will cost. Hashing counts as a pause, because it takes a core from training.
func (s *saver) expectedPause(r *replica) time.Duration {
	return cmp.Or(max(s.pause, time.Duration(s.sealing.Load())), time.Duration(float64(r.bytes)/assumedDiskSpeed*float64(time.Second)))
}

// checkpoint saves the replica, after comparing it with those of the other ranks.
func (g *generation) checkpoint(ctx context.Context) error {
	defer g.times.Enter(g.times.Enter(timeline.Checkpoint))
	began := time.Now()
	if err := g.compareReplicas(ctx); err != nil {
		return err
	}
	if err := g.synced(ctx); err != nil {
		return err
	}
	if err := g.saver.start(ctx, g.task, g.replica); err != nil {
		return err
	}
	g.saver.unsaved, g.saver.pause = 0, time.Since(began)
	return nil
}

// synced waits until the last checkpoint is on the disk.
func (g *generation) synced(ctx context.Context) error {
	defer g.reporter.work.allow(blobstore.ReadTime(g.replica.bytes))()
	return g.saver.wait(ctx)
}

func note(job, text string) *pb.ConnectRequest {
	return &pb.ConnectRequest{Message: &pb.ConnectRequest_Note{Note: &pb.Note{JobId: job, Message: text}}}
}

// Topics of facts (see outbox).
const (
	factSaved      = "checkpoint"
	factCopied     = "copy of a checkpoint"
	factBroken     = "ring broken"
	factFailed     = "failed"
	factDone       = "done"
	factThroughput = "pace"

	factMismatch = "mismatch"
	factNetwork  = "network"
	factReady    = "ready"
	factLeaving  = "leaving" // of no job
	factVacated  = "vacated" // of no job, so that there is only one
)
