package sessions

import (
	"time"

	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/throttle"
)

// admitTimeout is how long a connecting worker may queue for admission. This wait plus the wait for the TLS handshake
// is shorter than the worker's own timeout, so the leader wastes no work on a worker that has already given up.
const admitTimeout = time.Second

// Throttles limit how many workers can be in each stage of connecting at the same time. The first stage, the TLS
// handshake, is limited separately by package mux.
type Throttles struct {
	sessions *throttle.Throttle // limits session setup, from the Connect RPC to the Welcome message
	checks   *throttle.Throttle // limits first reachability checks, which a worker needs before it gets a job
	rechecks *throttle.Throttle // limits repeated reachability checks
}

// NewThrottles returns the admission limits for one coordinator.
func NewThrottles() Throttles {
	return Throttles{sessions: throttle.New(16), checks: throttle.New(16), rechecks: throttle.New(4)}
}

// arrivals detects bursts of connecting workers. The array last holds the times at which the most recent sessions were
// opened, newest first. It has one entry for each worker that a coordinator can admit concurrently.
type arrivals struct {
	last      [16]time.Time
	lastBurst time.Time // the last time that the recorded sessions were all opened within one second
}

func (a *arrivals) add(now time.Time) {
	copy(a.last[1:], a.last[:])
	a.last[0] = now
	if now.Sub(a.last[len(a.last)-1]) < time.Second {
		a.lastBurst = now
	}
}

// congestedLocked reports whether some workers may still be queuing for admission, or backing off after being rejected.
//
// Workers also queue at followers, which they ask for the leader's address. The leader cannot see those queues, so it
// takes a recent burst of arrivals as a sign of them. It ignores bursts in a small cluster (Spread is 0), whose
// followers do not reject workers.
func (t *Table) congestedLocked(now time.Time) bool {
	after := now.Add(-wire.MaxBusyBackoff - time.Second) // The extra second allows for the time to connect.
	burst := t.paced.Load().Spread > 0 && t.arrivals.lastBurst.After(after)
	return burst || t.HandshakesCongested(after) || t.Throttles.sessions.Congested(after) || t.Throttles.checks.Congested(after)
}

// Admitting reports whether the leader is still waiting for workers that are queuing to connect. This always becomes
// false eventually, even if the congestion lasts, because the grace period for reconnecting workers ends.
func (t *Table) Admitting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.grace.settled && t.congestedLocked(time.Now())
}
