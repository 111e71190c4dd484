package worker

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// saver writes checkpoints of one job while training continues. It copies the state into its
// own buffers, which it reuses, and writes them on a goroutine. If the previous checkpoint is
// still being written, the next one waits for it, so a slow disk slows down training.
type saver struct {
	job     string
	save    func(*checkpoint.State) (checkpoint.Entry, error)
	outbox  *session.Outbox
	log     *zap.Logger
	warning *warning

	idle     chan struct{}    // holds one token while nothing is being written
	snapshot checkpoint.State // only the holder of the token may use this and what follows
	at       position
	err      error // the result of the last write

	newest atomic.Pointer[position] // the newest checkpoint on the disk; nil if none
}

func newSaver(job string, save func(*checkpoint.State) (checkpoint.Entry, error), out *session.Outbox, log *zap.Logger) *saver {
	s := &saver{job: job, save: save, outbox: out, log: log, warning: newWarning("saving checkpoints", out), idle: make(chan struct{}, 1)}
	s.idle <- struct{}{}
	return s
}

// start copies the state and starts to write it, unless it is already on the disk.
func (s *saver) start(ctx context.Context, t *task, r *replica) error {
	select {
	case <-s.idle:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if last := s.newest.Load(); last != nil && *last == r.at {
		s.idle <- struct{}{}
		return nil
	}
	if err := s.copy(t, r); err != nil {
		s.idle <- struct{}{}
		return err
	}
	s.at = r.at
	go func() {
		s.write()
		s.idle <- struct{}{}
	}()
	return nil
}

func (s *saver) copy(t *task, r *replica) (err error) {
	defer panics.Catch(&err)
	return r.snapshot(t, &s.snapshot)
}

func (s *saver) write() {
	entry, err := s.saved()
	s.err = err
	if err != nil {
		s.log.Error("could not save a checkpoint", zap.Stringer("at", s.at), zap.Error(err))
		s.warning.raise(s.job, fmt.Sprintf("could not save the checkpoint at %s: %v; check the disk of --data-dir. The job goes on, and its state goes to the coordinators", s.at, err))
		return
	}
	s.warning.withdraw(s.job)
	at := s.at
	s.newest.Store(&at)
	s.log.Info("checkpoint saved", zap.Stringer("at", at), zap.String("path", entry.Path))
	s.outbox.Fact(s.job, factSaved, savedMessage(s.job, entry, false))
}

func (s *saver) saved() (entry checkpoint.Entry, err error) {
	defer panics.Catch(&err)
	return s.save(&s.snapshot)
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

// checkpoint saves the replica, after comparing it with those of the other ranks.
func (g *generation) checkpoint(ctx context.Context) error {
	defer g.times.Enter(g.times.Enter(timeline.Checkpoint))
	if err := g.compareReplicas(ctx); err != nil {
		return err
	}
	return g.saver.start(ctx, g.task, g.replica)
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
	factLeaving  = "leaving" // of no job
)
