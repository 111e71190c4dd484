package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// stripeCount is the number of connections over which a long vector may travel at once.
const stripeCount = 4

// Stripes returns the number of equal parts in which a vector of n integers may go round the ring
// at once, each over a connection of its own. The ranks do so if it proves faster.
func Stripes(n int) int {
	if n > maxHalvingLen {
		return stripeCount
	}
	return 1
}

// stripes sum the parts of a long vector at the same time, each over its own ring of the same
// ranks. That fills links which one connection cannot: those that hold more bytes than its
// window, that limit the rate of each connection, or that are faster than a core encrypts.
type stripes struct {
	conn  *Conn // of the main ring
	rings [stripeCount]*Ring
	parts [stripeCount]func() // call runPart; created only once, because closures allocate
	ended chan error          // the result of each part
	// broken gets the error of each connection at once, even while its part is stuck in a Send.
	broken chan error

	// The sum under way.
	ctx      context.Context
	operands operands
	work     partFunc
}

// partFunc does the work of stripe i.
type partFunc func(ctx context.Context, stripe *Ring, o operands, i int) error

// connectStripes connects the alternative for long vectors. perSegment is the time that a segment
// took on the plain ring. Stripes share the link, not always fairly, so there are none if their
// segments could come close to the timeout.
func (w *selector) connectStripes(ctx context.Context, r *Ring, perSegment time.Duration) error {
	if slow, err := r.anyRank(ctx, 4*stripeCount*perSegment > r.opts.StepTimeout); err != nil || slow {
		return err
	}
	rings := make([]Membership, stripeCount)
	for i := range rings {
		rings[i] = w.conn.m
		rings[i].Job = fmt.Sprintf("%s stripe %d", w.conn.m.Job, i)
	}
	conns, err := w.conn.joinAuxiliary(ctx, r, rings)
	if conns == nil {
		return err
	}
	s := &stripes{conn: w.conn, ended: make(chan error, stripeCount), broken: make(chan error, stripeCount)}
	for i, c := range conns {
		if s.rings[i], err = New(r.rank, r.size, c, r.opts); err != nil {
			return err
		}
		s.parts[i] = func() { s.ended <- s.runPart(i) }
		c.notify(s.broken)
	}
	w.long.sum, w.stripes = s.sum, s
	return nil
}

// sum is SumInt32 in stripes.
func (s *stripes) sum(ctx context.Context, r *Ring, v []int32) error {
	return s.run(ctx, r, operands{v: v}, sumPart)
}

// sumPart sums stripe i.
func sumPart(ctx context.Context, stripe *Ring, o operands, i int) error {
	lo, hi := part(0, len(o.v), stripeCount, i)
	return stripe.SumInt32(ctx, o.v[lo:hi])
}

// run calls work for all stripes at once. It returns when all of them have ended. The first error breaks the
// main ring, and with it all stripes.
func (s *stripes) run(ctx context.Context, r *Ring, o operands, work partFunc) (first error) {
	s.ctx, s.operands = ctx, o
	s.work = work
	for _, part := range s.parts {
		go part()
	}
	for running := stripeCount; running > 0; {
		var err error
		select {
		case err = <-s.ended:
			running--
		case err = <-s.broken:
		}
		if err != nil {
			first = s.conn.fail(s.asDeparture(err))
		}
	}
	s.ctx, s.operands = nil, operands{}
	for _, stripe := range s.rings {
		r.sent, stripe.sent = r.sent+stripe.sent, 0
	}
	return first
}

func (s *stripes) runPart(i int) (err error) {
	defer panics.Catch(&err)
	return s.work(s.ctx, s.rings[i], s.operands, i)
}

// asDeparture turns the loss of a neighbour into ErrLeft if it has said goodbye on the main ring, which
// is idle. On a slow link, a neighbour that leaves may have to hang up in the middle of a segment.
func (s *stripes) asDeparture(err error) error {
	var lost *NeighbourError
	if !errors.As(err, &lost) {
		return err
	}
	gone := s.conn.rightGone
	if lost.WorkerID == s.conn.m.left().ID {
		gone = s.conn.leftGone
	}
	select {
	case <-gone:
		return &NeighbourError{WorkerID: lost.WorkerID, Address: lost.Address, Round: lost.Round, Err: ErrLeft}
	default:
		return err
	}
}
