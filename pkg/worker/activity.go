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

// Work may take any amount of time as long as it makes progress. Four mechanisms detect a hang:
//
//	what hangs or fails             what detects it
//	the worker's own work           its watchdog, which stops the heartbeats so that it counts as lost
//	the worker's disk               the same watchdog, even while the worker is free or waiting
//	a process or a network link     the heartbeats, and the keepalive of the ring's connections
//	all members of a job            the leader's stall timeout
//
// A rank that waits for other ranks therefore needs no deadline of its own.

// forever is the timeout for waits that need no deadline, because the watchdog, the heartbeats or the leader would
// detect a hang.
const forever = 100 * 365 * 24 * time.Hour

// activity tracks whether the worker is making progress, so that the watchdog can distinguish slow work from hung work.
// The zero value is an idle worker. All methods are safe for concurrent use, except that only one goroutine at a time
// may call allow.
type activity struct {
	// counters return progress counts of the tensor engine and of the all-reduce ring. They must be set before the
	// activity is first used.
	counters []func() uint64

	events atomic.Uint64
	// busy is positive while the worker has work to do and is not waiting for another machine.
	busy atomic.Int32
	// slack holds a time.Duration by which the watchdog's timeout is currently extended. See activity.allow.
	slack atomic.Int64
}

// advance records progress.
func (a *activity) advance() { a.events.Add(1) }

// count returns a counter that increases whenever the work makes progress.
func (a *activity) count() uint64 {
	n := a.events.Load()
	for _, counter := range a.counters {
		n += counter()
	}
	return n
}

// resume marks the worker as busy, so that the watchdog expects progress. pause undoes that when the work ends or
// starts to wait for another machine.
func (a *activity) resume() { a.busy.Add(1) }
func (a *activity) pause()  { a.busy.Add(-1) }

// await blocks until ctx is done and returns the cause. The watchdog does not treat this wait as a hang.
func (a *activity) await(ctx context.Context) error {
	a.pause()
	defer a.resume()
	<-ctx.Done()
	return context.Cause(ctx)
}

// allow extends the watchdog's timeout by d until the returned function is called. Use it around work whose progress
// cannot be observed, such as syncing a file.
func (a *activity) allow(d time.Duration) (end func()) {
	before := a.slack.Swap(int64(d))
	return func() {
		a.advance()
		a.slack.Store(before)
	}
}

// watching returns a context that forwards progress reports (see package progress) to the watchdog, so that the
// watchdog does not mistake a long download or similar work for a hang.
func (a *activity) watching(ctx context.Context) context.Context {
	return progress.With(ctx, func(string, int64, int64) { a.advance() })
}

// watchdogChecks is how many times the watchdog checks for progress within one timeout period.
const watchdogChecks = 20

// watchdog detects that the worker's own work or its disk hangs. It then stops the heartbeats, so that the leader
// treats the worker as lost.
//
// If the work resumes after all, the timeout doubles for the rest of the job. A job that regularly has long periods
// without visible progress can therefore still finish.
type watchdog struct {
	reporter *reporter
	timeout  func() time.Duration
	// disk returns an error while the data directory cannot be written. See [machine.DiskWatch.Err].
	disk   func() error
	outbox *session.Outbox
	log    *zap.Logger

	hung atomic.Bool
}

// run checks for hangs until ctx is done. It measures time by counting its checks instead of reading the clock, so that
// a suspension of the whole process is not mistaken for a hang.
func (w *watchdog) run(ctx context.Context) error {
	var (
		work          = &w.reporter.work
		job           string
		seen          uint64
		sinceProgress time.Duration // time since the work last made progress
		// busySinceProgress is the time for which the worker has been continuously busy without making progress. It is
		// reset whenever the worker is idle or waiting.
		busySinceProgress time.Duration
		falseAlarms       int
	)
	for {
		timeout := w.timeout()
		if ctxtime.Sleep(ctx, timeout/watchdogChecks) != nil {
			return nil
		}
		if now := w.reporter.assignedJob(); now != job {
			job, falseAlarms = now, 0
		}
		sinceProgress, busySinceProgress = sinceProgress+timeout/watchdogChecks, busySinceProgress+timeout/watchdogChecks
		if count := work.count(); count != seen {
			seen, sinceProgress, busySinceProgress = count, 0, 0
		} else if work.busy.Load() <= 0 {
			busySinceProgress = 0
		}
		switch err := w.disk(); {
		case err != nil && (sinceProgress >= timeout<<falseAlarms || w.hung.Load()):
			w.leave(job, fmt.Sprintf("this worker leaves the cluster until it can write to its disk again: %v", err))
		case busySinceProgress >= timeout<<falseAlarms+time.Duration(work.slack.Load()):
			w.leave(job, fmt.Sprintf("this worker's work has not advanced for %s, so it leaves the cluster until the work continues; check the machine and its disks, or raise --step-timeout", busySinceProgress))
		case w.hung.Swap(false):
			w.log.Info("the work advances again", zap.String("job", job))
			falseAlarms = min(falseAlarms+1, 10)
		}
	}
}

// leave stops the heartbeats, so that the leader treats this worker as lost, and reports the reason. It writes to the
// log last, because the log file may be on the disk that hangs.
func (w *watchdog) leave(job, why string) {
	if !w.hung.Swap(true) {
		w.outbox.Note(session.Note(job, why))
		w.log.Error(why, zap.String("job", job))
	}
}
