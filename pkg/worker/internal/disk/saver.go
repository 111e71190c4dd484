package disk

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// saveFunc writes a checkpoint of the given state. Training is paused, so that the tensors do not change, until the
// function returns or invokes its callback. It may invoke the callback as soon as it no longer reads the tensors.
type saveFunc func(s *checkpoint.State, written func()) (checkpoint.Entry, error)

// Saver writes the checkpoints of one job while the job trains. Training pauses only until the data have been handed to
// the operating system or copied in memory. A goroutine then hashes and syncs the file.
//
// A checkpoint waits until the previous one has been synced, so a slow disk slows down training.
type Saver struct {
	job     string
	save    saveFunc
	outbox  *session.Outbox
	log     *zap.Logger
	warning *session.Warning

	// idle is a semaphore that holds a token while no checkpoint is being written.
	idle chan struct{}
	// The "at" field is the training position of the newest checkpoint, or nil if there is none. The semaphore above
	// guards this field, path and err.
	at   fmt.Stringer
	path string
	err  error // the result of the last write

	// sealing holds the time that it took to write and hash the newest checkpoint, as a time.Duration.
	sealing atomic.Int64
	failed  atomic.Bool
}

// NewSaver returns a Saver for the given job. The caller must close it.
func NewSaver(job string, save saveFunc, out *session.Outbox, log *zap.Logger) *Saver {
	s := &Saver{job: job, save: save, outbox: out, log: log, warning: session.NewWarning("saving checkpoints", out), idle: make(chan struct{}, 1)}
	s.idle <- struct{}{}
	return s
}

// Start begins to write a checkpoint, and returns as soon as training may modify the state again. Its arguments are the
// position of the training state and a function that supplies that state.
//
// Start writes nothing if a checkpoint for that position is already on disk, or if the function returns nil.
func (s *Saver) Start(ctx context.Context, at fmt.Stringer, view func() (*checkpoint.State, error)) error {
	select {
	case <-s.idle:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if s.at == at && !gone(s.path) {
		s.idle <- struct{}{}
		return nil
	}
	state, err := view()
	if state == nil || err != nil {
		s.idle <- struct{}{}
		return err
	}
	began := time.Now()
	state.Sealed = func() { s.sealing.Store(int64(time.Since(began))) }
	done := make(chan struct{})
	written := sync.OnceFunc(func() { close(done) })
	go func() {
		s.write(at, state, written)
		written()
		s.idle <- struct{}{}
	}()
	// Wait even if ctx is done. If training modified the tensors during the write, the checkpoint would be corrupt but
	// have a valid checksum.
	<-done
	return nil
}

func (s *Saver) write(at fmt.Stringer, state *checkpoint.State, written func()) {
	entry, err := s.saved(state, written)
	s.err = err
	s.failed.Store(err != nil)
	if err != nil {
		s.log.Error("could not save a checkpoint", zap.Stringer("at", at), zap.Error(err))
		s.warning.Raise(s.job, fmt.Sprintf("could not save the checkpoint at %s: %v; check that disk. Training continues. On a cluster, the worker sends the state to the coordinators instead, if it has enough memory for a copy", at, err))
		return
	}
	s.warning.Withdraw(s.job)
	s.at, s.path = at, entry.Path
	s.log.Info("checkpoint saved", zap.Stringer("at", at), zap.String("path", entry.Path))
	s.outbox.Fact(s.job, factSaved, savedMessage(s.job, entry, false))
}

func (s *Saver) saved(state *checkpoint.State, written func()) (entry checkpoint.Entry, err error) {
	defer panics.Catch(&err)
	return s.save(state, written)
}

// Wait waits for the write in progress to finish. It returns an error only if the write panicked or ctx is done. A disk
// error merely raises a warning on the job.
func (s *Saver) Wait(ctx context.Context) error {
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

// Busy reports whether a checkpoint is being written.
func (s *Saver) Busy() bool { return len(s.idle) == 0 }

// Failed reports whether the last finished write has failed.
func (s *Saver) Failed() bool { return s.failed.Load() }

// Forget makes the next call of Start write a checkpoint even if the same state is already on disk. Forget has no
// effect while a write is in progress.
func (s *Saver) Forget() {
	select {
	case <-s.idle:
		s.at = nil
		s.idle <- struct{}{}
	default:
	}
}

// Close waits for the current write. The saver cannot be used after it.
func (s *Saver) Close() { <-s.idle }

// Sealing returns how long it took to write and hash the newest checkpoint.
func (s *Saver) Sealing() time.Duration { return time.Duration(s.sealing.Load()) }
