package coordinator

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// Raft's heartbeats go on while the leader's loops are blocked, so no election would replace it. The watchdog notices
// that, whatever the cause, and the node is then treated like one whose disk hangs (diskguard.go). It shares no lock
// with the loops that they hold while they work, and it does not log.
//
// A leader that is only slow keeps its role:
//
//	busy      each step counts as progress, however long the whole turn takes
//	starved   only checks that run on time count
//	either    the timeouts double after each alarm that ends by itself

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

// errStalled means that a loop of the coordinator stands still: call another coordinator.
var errStalled = errors.New("its scheduling loop stands still")

// watchdog watches the loops on which scheduling depends. Only one goroutine may call check.
type watchdog struct {
	election   loopWatch // Coordinator.follow
	scheduling loopWatch // leader.loop

	checked   time.Time
	change    <-chan struct{} // as last given to check
	stalled   bool
	alarms    int
	recovered time.Time // when the last alarm ended
}

// check returns errStalled while a loop stands still. Call it every second, with the channel that announces the next change
// of the replicated state: that is another one after each change.
func (w *watchdog) check(now time.Time, change <-chan struct{}) error {
	passed := now.Sub(w.checked)
	if passed >= lateCheck {
		passed = 0
	}
	applied := change != w.change
	w.checked, w.change = now, change

	if now.Sub(w.recovered) > forgetAlarms {
		w.alarms = 0
	}
	idle := max(w.election.overdue(passed, applied, w.alarms), w.scheduling.overdue(passed, applied, w.alarms))
	if w.stalled && idle == 0 {
		w.alarms++
		w.recovered = now
	}

	w.stalled = idle > 0
	if !w.stalled {
		return nil
	}
	return fmt.Errorf("%w (for %s): restart that coordinator; its log has the stack traces", errStalled, idle.Round(time.Second))
}

// loopWatch records the progress of one loop. The zero value is a loop that does not run.
type loopWatch struct {
	mu      sync.Mutex // guards what follows
	timeout time.Duration
	idle    time.Duration
}

// step records that the loop begins to compute something.
func (l *loopWatch) step() { l.begin(stepTimeout) }

// awaitRaft records that the loop begins something that may wait for Raft.
func (l *loopWatch) awaitRaft() { l.begin(commitTimeout) }

// end records that the loop has returned.
func (l *loopWatch) end() { l.begin(0) }

func (l *loopWatch) begin(timeout time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.timeout, l.idle = timeout, 0
}

// overdue adds to the time without progress. It returns that time if it exceeds the timeout, and otherwise 0.
func (l *loopWatch) overdue(passed time.Duration, applied bool, doublings int) time.Duration {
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

// checkLoops is called every second while the disk works.
func (c *Coordinator) checkLoops() error { return c.watchdog.check(time.Now(), c.fsm.Changed()) }

// stalled returns errStalled while a loop stands still. That loop may hold the leader's lock.
func (c *Coordinator) stalled() error {
	if err := c.raft.Disk().Err(); errors.Is(err, errStalled) {
		return err
	}
	return nil
}

// reportHealth fails the health check while a loop stands still, until ctx ends. A restart is the remedy, unlike for a disk.
func (c *Coordinator) reportHealth(ctx context.Context) {
	for ctxtime.Sleep(ctx, diskCheckEvery) == nil {
		state := healthpb.HealthCheckResponse_SERVING
		if c.stalled() != nil {
			state = healthpb.HealthCheckResponse_NOT_SERVING
		}
		c.health.SetServingStatus("", state)
	}
}

// stackTraces says where the goroutines are. Those with equal stacks are listed once.
func stackTraces() string {
	var text strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&text, 1) // a builder does not fail
	return text.String()
}
