package allreduce

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// auxiliaryTimeout bounds the wait for auxiliary rings: without them, sums only take longer. It
// grows by auxiliaryTrips round trips, which take long on links that are full.
const auxiliaryTimeout, auxiliaryTrips = 3 * time.Second, 8

// joinAuxiliary joins further rings, while all other ranks of r do the same. These auxiliary rings break and
// close with c. Either all ranks get them or none does: there are none if all ranks
// share the memory of one machine, or if some cannot reach each other.
func (c *Conn) joinAuxiliary(ctx context.Context, r *Ring, rings []Membership) ([]*Conn, error) {
	began := time.Now()
	if far, err := r.anyRank(ctx, !r.Near()); err != nil || !far {
		return nil, err
	}
	trip := time.Since(began) / time.Duration(r.size-1)
	conns, ok := c.joinAll(ctx, rings, auxiliaryTimeout+auxiliaryTrips*trip)
	if failed, err := r.anyRank(ctx, !ok); err != nil || failed {
		return nil, errors.Join(err, closeAll(conns))
	}
	return conns, nil
}

// anyRank reports whether at least one rank says yes.
func (r *Ring) anyRank(ctx context.Context, yes bool) (bool, error) {
	votes := []int32{0}
	if yes {
		votes[0] = 1
	}
	err := sum(ctx, r, votes, Int32)
	return votes[0] > 0, err
}

// joinAll joins several rings at once. It returns the connections that were made, and reports
// whether all were and c is still open.
func (c *Conn) joinAll(ctx context.Context, rings []Membership, timeout time.Duration) (conns []*Conn, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conns = make([]*Conn, len(rings))
	var work sync.WaitGroup
	for i, m := range rings {
		work.Go(func() { conns[i], _ = c.join(ctx, m) }) // whatever the error, the ring does without
	}
	work.Wait()
	conns = slices.DeleteFunc(conns, func(c *Conn) bool { return c == nil })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.auxiliary = append(c.auxiliary, conns...)
	return conns, len(conns) == len(rings) && !c.closed && c.cause == nil
}

// closeAll closes several connections at once.
func closeAll(conns []*Conn) error {
	errs := make([]error, len(conns))
	var work sync.WaitGroup
	for i, c := range conns {
		work.Go(func() { errs[i] = c.Close() })
	}
	work.Wait()
	return errors.Join(errs...)
}
