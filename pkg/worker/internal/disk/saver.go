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
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
)

// saveFunc saves a state. It may call written once it no longer reads the tensors; until then, or until it
// returns, they do not change.
type saveFunc func(s *checkpoint.State, written func()) (checkpoint.Entry, error)

// Saver writes checkpoints of one job while it trains. Training waits until the operating
// system or a copy has the bytes, and continues while a goroutine hashes and syncs them. If the previous checkpoint
// is still being synced, the next one waits for it, so a slow disk slows down training.
type Saver struct {
	job     string
	save    saveFunc
	outbox  *session.Outbox
	log     *zap.Logger
	warning *session.Warning

	idle chan struct{} // holds one token while nothing is being written
	at   fmt.Stringer  // of the newest checkpoint, or nil; only the holder of the token may use this, path and err
	path string
	err  error // the result of the last write

	sealing atomic.Int64 // a time.Duration
	failed  atomic.Bool
}

// NewSaver returns a saver, which must be closed.
func NewSaver(job string, save saveFunc, out *session.Outbox, log *zap.Logger) *Saver {
	s := &Saver{job: job, save: save, outbox: out, log: log, warning: session.NewWarning("saving checkpoints", out), idle: make(chan struct{}, 1)}
	s.idle <- struct{}{}
	return s
}

// Start writes the state that view returns, unless that is nil or already on the disk, and returns when the state may
// change again. States are equal if their positions at are.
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
	<-done // even if ctx ends: a state that changed meanwhile would be saved with a valid seal
	return nil
}

func (s *Saver) write(at fmt.Stringer, state *checkpoint.State, written func()) {
	entry, err := s.saved(state, written)
	s.err = err
	s.failed.Store(err != nil)
	if err != nil {
		s.log.Error("could not save a checkpoint", zap.Stringer("at", at), zap.Error(err))
		s.warning.Raise(s.job, fmt.Sprintf("could not save the checkpoint at %s: %v; check that disk. The job goes on; on a cluster, its state goes to the coordinators if there is memory for a copy", at, err))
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

// Wait waits until the current write has ended, and returns its panic, if any. An error of the disk is
// only a warning.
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

// Forget makes the next Start write its state even if that is on the disk. It does nothing during a write.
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
