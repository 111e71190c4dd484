package worker

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
)

// Work may take any time while it advances. What stands still is found in four ways:
//
//	the worker's own work hangs     its watchdog stops the heartbeats, so that it counts as lost
//	its disk hangs                  the same, also while the worker is free or waits
//	a process or a link is gone     heartbeats and the keepalive of the ring
//	no member of a job advances     the leader's stall timeout
//
// Waiting for other ranks therefore needs no deadline of its own.

// forever is the timeout of a wait that others supervise.
const forever = 100 * 365 * 24 * time.Hour

// activity tells work that advances from work that hangs. Its zero value is idle. All methods may be called
// from any goroutine, but only one at a time may call allow.
type activity struct {
	// counters grow while the tensor engine computes and the ring sends. They are set before the first use.
	counters []func() uint64

	events atomic.Uint64
	busy   atomic.Int32 // positive while the worker has work and waits for nobody
	slack  atomic.Int64 // see allow
}

// advance records progress.
func (a *activity) advance() { a.events.Add(1) }

// count returns a number that grows while the work advances.
func (a *activity) count() uint64 {
	n := a.events.Load()
	for _, counter := range a.counters {
		n += counter()
	}
	return n
}

// resume records that work begins or goes on, and pause that it ends or waits for others.
func (a *activity) resume() { a.busy.Add(1) }
func (a *activity) pause()  { a.busy.Add(-1) }

// await waits until ctx ends, and returns the cause.
func (a *activity) await(ctx context.Context) error {
	a.pause()
	defer a.resume()
	<-ctx.Done()
	return context.Cause(ctx)
}

// allow lets the work show no progress for an additional time, until end is called. It is for work whose
// progress cannot be observed, such as syncing a file.
func (a *activity) allow(d time.Duration) (end func()) {
	before := a.slack.Swap(int64(d))
	return func() {
		a.advance()
		a.slack.Store(before)
	}
}

// watching returns a context whose reports of progress count.
func (a *activity) watching(ctx context.Context) context.Context {
	return progress.With(ctx, func(string, int64, int64) { a.advance() })
}

// watchdogChecks is the number of checks within the timeout of a watchdog.
const watchdogChecks = 20

// watchdog finds out that the worker's own work or its disk hangs. If the work continues after all, the timeout
// doubles for the rest of the job, so that a job with longer silences still finishes.
type watchdog struct {
	reporter *reporter
	timeout  func() time.Duration
	disk     func() error // see machine.DiskWatch.Err
	outbox   *session.Outbox
	log      *zap.Logger

	hung atomic.Bool
}

// run watches until ctx ends. It counts checks instead of reading the clock, so the time during which
// the whole process was suspended does not count.
func (w *watchdog) run(ctx context.Context) error {
	var (
		work        = &w.reporter.work
		job         string
		seen        uint64
		quiet       time.Duration // since the work last advanced
		still       time.Duration // the same, but only while it is busy
		falseAlarms int
	)
	for {
		timeout := w.timeout()
		if ctxtime.Sleep(ctx, timeout/watchdogChecks) != nil {
			return nil
		}
		if now := w.reporter.attended(); now != job {
			job, falseAlarms = now, 0
		}
		quiet, still = quiet+timeout/watchdogChecks, still+timeout/watchdogChecks
		if count := work.count(); count != seen {
			seen, quiet, still = count, 0, 0
		} else if work.busy.Load() <= 0 {
			still = 0
		}
		switch err := w.disk(); {
		case err != nil && (quiet >= timeout<<falseAlarms || w.hung.Load()):
			w.leave(job, fmt.Sprintf("it leaves the cluster until it can write again: %v", err))
		case still >= timeout<<falseAlarms+time.Duration(work.slack.Load()):
			w.leave(job, fmt.Sprintf("its work has not advanced for %s, so it leaves the cluster until it does; check the machine and its disks, or raise --step-timeout", still))
		case w.hung.Swap(false):
			w.log.Info("the work advances again", zap.String("job", job))
			falseAlarms = min(falseAlarms+1, 10)
		}
	}
}

// leave stops the heartbeats. It logs last, because the log may be on a disk that hangs.
func (w *watchdog) leave(job, why string) {
	if !w.hung.Swap(true) {
		w.outbox.Note(session.Note(job, why))
		w.log.Error(why, zap.String("job", job))
	}
}
