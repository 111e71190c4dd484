// Package watchdog detects when one of the leader's loops is stuck.
//
// Raft sends its heartbeats from its own goroutines. If the leader's scheduling loop hangs, the other coordinators
// therefore still see a healthy leader and hold no election, although no job is scheduled any more. Each [Loop] reports
// its steps to a [Watchdog], which raises an alarm when a step takes too long. The coordinator then behaves as if its
// disk hung: it stops serving, and gives up the leadership.
//
// The watchdog must work whatever the cause of the hang is. It takes no lock that a loop holds while working, and it
// does not log.
//
// A leader that is merely slow should keep its role, so three rules prevent false alarms:
//
//   - Every step counts as progress, however long the whole iteration of the loop takes.
//   - Time counts only while the checks run on schedule. A late check means that the whole process was starved of CPU
//     time, or suspended.
//   - The timeouts double after each alarm that ends by itself.
package watchdog

import (
	"errors"
	"fmt"
	"runtime/pprof"
	"strings"
	"sync"
	"time"
)

const (
	// stepTimeout is how long a loop may spend in a step that only computes.
	stepTimeout = 30 * time.Second
	// commitTimeout is how long a loop may wait for Raft while no log entry is applied. It allows for four writes to
	// very slow disks.
	commitTimeout = 2 * time.Minute
	// lateCheck is the gap between two checks at which the whole process is assumed to have been starved of CPU time or
	// suspended. Such a gap does not count toward a timeout.
	lateCheck = 1250 * time.Millisecond
	// forgetAlarms is how long after the last alarm the doubled timeouts return to their normal values.
	forgetAlarms = 24 * time.Hour
)

// ErrStalled means that one of the coordinator's loops is stuck. The caller should try another coordinator.
var ErrStalled = errors.New("its scheduling loop is stuck")

// Watchdog monitors the two loops that scheduling depends on. Only one goroutine may call Check.
type Watchdog struct {
	Election   Loop // the loop in Coordinator.trackLeadership, which starts and stops the leader
	Scheduling Loop // the scheduling loop, leader.loop

	checked   time.Time
	change    <-chan struct{} // the state-change channel that was passed to the previous call of Check
	stalled   bool
	alarms    int
	recovered time.Time // when the last alarm ended
}

// Check returns ErrStalled while a loop is stuck. Call it once per second.
//
// change is the channel that will signal the next change of the replicated state. That channel is replaced after each
// change, so Check compares it with the previous one to detect that Raft is making progress.
func (w *Watchdog) Check(now time.Time, change <-chan struct{}) error {
	passed := now.Sub(w.checked)
	if passed >= lateCheck {
		passed = 0
	}
	applied := change != w.change
	w.checked, w.change = now, change

	if now.Sub(w.recovered) > forgetAlarms {
		w.alarms = 0
	}
	idle := max(w.Election.overdue(passed, applied, w.alarms), w.Scheduling.overdue(passed, applied, w.alarms))
	if w.stalled && idle == 0 {
		w.alarms++
		w.recovered = now
	}

	w.stalled = idle > 0
	if !w.stalled {
		return nil
	}
	return fmt.Errorf("%w (for %s): restart that coordinator; its log contains stack traces for a bug report", ErrStalled, idle.Round(time.Second))
}

// Loop records the progress of one monitored loop. The zero value represents a loop that is not running.
type Loop struct {
	mu      sync.Mutex // guards the fields below
	timeout time.Duration
	idle    time.Duration
}

// Step records that the loop has made progress and is starting a computation, which may take up to stepTimeout.
func (l *Loop) Step() { l.begin(stepTimeout) }

// AwaitRaft records that the loop has made progress and may now block on Raft, for up to commitTimeout.
func (l *Loop) AwaitRaft() { l.begin(commitTimeout) }

// End records that the loop has returned.
func (l *Loop) End() { l.begin(0) }

func (l *Loop) begin(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeout, l.idle = timeout, 0
}

// overdue adds the given elapsed time to the time for which the loop has made no progress. It returns that total if it
// exceeds the loop's timeout, and otherwise 0.
//
// The timeout is doubled the given number of times. The argument applied is true if the replicated state has changed
// since the last check, which counts as progress for a loop that is waiting for Raft.
func (l *Loop) overdue(passed time.Duration, applied bool, doublings int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.idle += passed
	if l.timeout == 0 || l.timeout == commitTimeout && applied {
		l.idle = 0
	}

	if l.idle <= l.timeout<<doublings {
		return 0
	}
	return l.idle
}

// StackTraces returns the stack traces of all goroutines. Goroutines with identical stacks are listed once.
func StackTraces() string {
	var text strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&text, 1) // Writing to a strings.Builder cannot fail.
	return text.String()
}
