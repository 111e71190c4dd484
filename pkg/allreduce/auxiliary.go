package allreduce

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// The ranks wait a limited time for the extra connections that faster algorithms need. The limit is auxiliaryTimeout,
// plus the duration of auxiliaryTrips network round trips. Giving up is safe, because the extra connections only make
// sums faster. The limit includes round trips because they can take a long time on a saturated link.
const auxiliaryTimeout, auxiliaryTrips = 3 * time.Second, 8

// joinAuxiliary opens the extra connections that a faster algorithm needs, by joining one auxiliary ring for each of
// the given memberships. All ranks of r must call it at the same time. The auxiliary rings break or close when c does.
//
// Either all ranks get their connections, or all get nil. They get nil if the whole ring already communicates through
// shared memory, or if any rank fails to connect.
func (c *Conn) joinAuxiliary(ctx context.Context, r *Ring, rings []Membership) ([]*Conn, error) {
	began := time.Now()
	if far, err := r.anyRank(ctx, !r.Near()); err != nil || !far {
		return nil, err
	}
	// The collective call to anyRank has just gone around the ring. Use its duration to estimate the latency of one
	// round trip.
	trip := time.Since(began) / time.Duration(r.size-1)
	conns, ok := c.joinAll(ctx, rings, auxiliaryTimeout+auxiliaryTrips*trip)
	// Ask all ranks whether they have connected, so that all of them drop their new connections if any rank has failed.
	if failed, err := r.anyRank(ctx, !ok); err != nil || failed {
		return nil, errors.Join(err, closeAll(conns))
	}
	return conns, nil
}

// anyRank takes a vote over the ring, and reports whether at least one rank passed yes = true.
func (r *Ring) anyRank(ctx context.Context, yes bool) (bool, error) {
	votes := []int32{0}
	if yes {
		votes[0] = 1
	}
	err := sum(ctx, r, votes, ringlink.Int32)
	return votes[0] > 0, err
}

// joinAll joins several rings concurrently and returns the connections that succeeded. The result ok is true if all of
// them succeeded and c is still open.
func (c *Conn) joinAll(ctx context.Context, rings []Membership, timeout time.Duration) (conns []*Conn, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conns = make([]*Conn, len(rings))
	var work sync.WaitGroup
	for i, m := range rings {
		// Ignore the error: the main ring also works without auxiliary rings.
		work.Go(func() { conns[i], _ = c.join(ctx, m) })
	}
	work.Wait()
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return c == nil })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.auxiliary = append(c.auxiliary, conns...)
	return conns, len(conns) == len(rings) && !c.closed && c.cause == nil
}

// closeAll closes the connections concurrently and returns their combined errors.
func closeAll(conns []*Conn) error {
	errs := make([]error, len(conns))
	var work sync.WaitGroup
	for i, c := range conns {
		work.Go(func() { errs[i] = c.Close() })
	}
	work.Wait()
	return errors.Join(errs...)
}
