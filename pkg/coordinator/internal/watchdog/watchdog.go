// Package watchdog notices when a loop of the leader is blocked.
//
// Raft sends its heartbeats from goroutines of its own. If the leader's scheduling loop hangs, the other coordinators therefore
// see a healthy leader and hold no election, although no job is scheduled any more. Each [Loop] reports its steps to a [Watchdog],
// which raises an alarm when one of them takes too long. The coordinator then behaves as if its disk hung, and gives up the leadership.
//
// The watchdog must work whatever the cause is. It takes no lock that a loop holds while it works, and it does not log.
//
// A leader that is merely slow should keep its role, so three rules prevent false alarms:
//
//   - Every step counts as progress, however long the whole iteration of the loop takes.
//   - Time counts only while the checks run on schedule. Otherwise the whole process is starved of CPU time, or suspended.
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
	// stepTimeout is for a step that only computes.
	stepTimeout = 30 * time.Second
	// commitTimeout is for a wait for Raft in which no entry is applied. It allows for four writes to very slow disks.
	commitTimeout = 2 * time.Minute
	// lateCheck is the time between two checks from which on the process counts as starved or suspended.
	lateCheck = 1250 * time.Millisecond
	// forgetAlarms is the time after the last alarm at which the timeouts return to normal.
	forgetAlarms = 24 * time.Hour
)

// ErrStalled means that a loop of the coordinator stands still: call another coordinator.
var ErrStalled = errors.New("its scheduling loop stands still")

// Watchdog watches the loops on which scheduling depends. Only one goroutine may call Check.
type Watchdog struct {
	Election   Loop // Coordinator.follow
	Scheduling Loop // leader.loop

	checked   time.Time
	change    <-chan struct{} // as last given to Check
	stalled   bool
	alarms    int
	recovered time.Time // when the last alarm ended
}

// Check returns ErrStalled while a loop stands still. Call it every second, with the channel that announces the next change
// of the replicated state: that is another one after each change.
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
	return fmt.Errorf("%w (for %s): restart that coordinator; its log has the stack traces", ErrStalled, idle.Round(time.Second))
}

// Loop records the progress of one loop. The zero value is a loop that does not run.
type Loop struct {
	mu      sync.Mutex // guards what follows
	timeout time.Duration
	idle    time.Duration
}

// Step records that the loop begins to compute something.
func (l *Loop) Step() { l.begin(stepTimeout) }

// AwaitRaft records that the loop begins something that may wait for Raft.
func (l *Loop) AwaitRaft() { l.begin(commitTimeout) }

// End records that the loop has returned.
func (l *Loop) End() { l.begin(0) }

func (l *Loop) begin(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeout, l.idle = timeout, 0
}

// overdue adds to the time without progress. It returns that time if it exceeds the timeout, and otherwise 0.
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

// StackTraces says where the goroutines are. Those with equal stacks are listed once.
func StackTraces() string {
	var text strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&text, 1) // a builder does not fail
	return text.String()
}
