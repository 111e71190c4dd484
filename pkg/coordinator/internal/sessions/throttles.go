package sessions

import (
	"time"

	wire "github.com/lockstep-ml/lockstep/internal/transport/session"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/throttle"
)

// admitTimeout limits the time that a worker queues for a session. Together with its wait for the TLS handshake, that is
// less than the time after which it gives up, so no work is done for a worker that has left.
const admitTimeout = time.Second

// Throttles bound the steps by which a leader admits a worker after the TLS handshake, which the mux bounds.
type Throttles struct {
	sessions *throttle.Throttle // from the call to the Welcome
	checks   *throttle.Throttle // of addresses for which there is no verdict: the worker gets no job before
	rechecks *throttle.Throttle // of other addresses
}

// NewThrottles returns the throttles of one coordinator.
func NewThrottles() Throttles {
	return Throttles{sessions: throttle.New(16), checks: throttle.New(16), rechecks: throttle.New(4)}
}

// arrivals has the times at which the last sessions opened, the newest first. It has room for as many as
// a coordinator admits at once.
type arrivals struct {
	last      [16]time.Time
	lastBurst time.Time // when they last were all within a second
}

func (a *arrivals) add(now time.Time) {
	copy(a.last[1:], a.last[:])
	a.last[0] = now
	if now.Sub(a.last[len(a.last)-1]) < time.Second {
		a.lastBurst = now
	}
}

// congestedLocked reports whether workers may queue for their admission, or back off because they were refused. They
// also queue at followers, which they ask for the leader. Of that the leader sees only a crowd that arrives. A cluster
// that needs no spread is too small to be refused there.
func (t *Table) congestedLocked(now time.Time) bool {
	after := now.Add(-wire.MaxBusyBackoff - time.Second) // the second is for connecting
	burst := t.paced.Load().Spread > 0 && t.arrivals.lastBurst.After(after)
	return burst || t.HandshakesCongested(after) || t.Throttles.sessions.Congested(after) || t.Throttles.checks.Congested(after)
}

// Admitting reports whether the leader waits for workers that queue. Unlike congestion, that cannot last for ever.
func (t *Table) Admitting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.grace.settled && t.congestedLocked(time.Now())
}
