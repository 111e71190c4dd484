package allreduce

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/rescue"
)

// stripeCount is the number of connections over which a long vector may travel at once.
const stripeCount = 4

// Stripes returns the number of equal parts in which a vector of n integers may go round the ring
// at once, each over a connection of its own. The ranks do so if it proves faster.
func Stripes(n int) int {
	if n > mostHalved {
		return stripeCount
	}
	return 1
}

// stripes sum the parts of a long vector at the same time, each over its own ring of the same
// ranks. That fills links which one connection cannot: those that hold more bytes than its
// window, that limit the rate of each connection, or that are faster than a core encrypts.
type stripes struct {
	conn    *Conn // of the main ring
	rings   [stripeCount]*Ring
	parts   [stripeCount]func() // call sumPart; created only once, because closures allocate
	running sync.WaitGroup

	// The sum under way.
	ctx  context.Context
	v    []int32
	errs [stripeCount]error
}

// connectStripes connects the alternative for long vectors. perSegment is the time that a segment
// took on the plain ring. Stripes share the link, not always fairly, so there are none if their
// segments could come close to the timeout.
func (w *ways) connectStripes(ctx context.Context, r *Ring, perSegment time.Duration) error {
	if slow, err := r.anyRank(ctx, 4*stripeCount*perSegment > r.opts.StepTimeout); err != nil || slow {
		return err
	}
	rings := make([]Membership, stripeCount)
	for i := range rings {
		rings[i] = w.conn.m
		rings[i].Job = fmt.Sprintf("%s stripe %d", w.conn.m.Job, i)
	}
	conns, err := w.conn.branch(ctx, r, rings)
	if conns == nil {
		return err
	}
	s := &stripes{conn: w.conn}
	for i, c := range conns {
		if s.rings[i], err = New(r.rank, r.size, c, r.opts); err != nil {
			return err
		}
		s.parts[i] = func() { s.sumPart(i) }
	}
	w.long.sum = s.sum
	return nil
}

// sum is SumInt32 in stripes. It returns when all of them have ended.
func (s *stripes) sum(ctx context.Context, r *Ring, v []int32) (err error) {
	s.ctx, s.v = ctx, v
	s.running.Add(stripeCount)
	for _, part := range s.parts {
		go part()
	}
	s.running.Wait()
	s.ctx, s.v = nil, nil
	for i, stripe := range s.rings {
		r.sent, stripe.sent = r.sent+stripe.sent, 0
		if s.errs[i] != nil {
			err = s.errs[i]
		}
	}
	return err
}

// sumPart sums stripe i. The first error breaks all stripes and becomes the error of each.
func (s *stripes) sumPart(i int) {
	var err error
	defer func() {
		if err != nil {
			s.errs[i] = s.conn.fail(err)
		}
		s.running.Done()
	}()
	defer rescue.Catch(&err)
	lo, hi := part(0, len(s.v), stripeCount, i)
	err = s.rings[i].SumInt32(s.ctx, s.v[lo:hi])
}
