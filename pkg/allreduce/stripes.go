package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
)

// stripeCount is the number of parallel connections over which a long vector can be split.
const stripeCount = 4

// Stripes returns the number of equal parts into which a vector of n integers may be split, so that the parts are
// summed in parallel over separate connections. The ranks split the vector only if they measure that this is faster.
func Stripes(n int) int {
	if n > maxHalvingLen {
		return stripeCount
	}
	return 1
}

// stripes sums a long vector in several parts at once. Each part, or stripe, uses a separate ring of connections
// between the same ranks.
//
// This saturates network links that a single connection cannot. Examples are links whose bandwidth-delay product
// exceeds a connection's window, links that limit the rate of each connection, and links that are faster than one core
// can encrypt.
type stripes struct {
	conn  *Conn // conn is the connection of the main ring.
	rings [stripeCount]*Ring
	// parts holds one function for each parallel connection, which processes that connection's part of the vector. The
	// closures are created only once, to avoid allocating in every sum.
	parts [stripeCount]func()
	ended chan error // ended receives the result of each stripe when it finishes.
	// broken receives an error as soon as a stripe's connection breaks, even if that stripe's goroutine is still
	// blocked in Send.
	broken chan error

	// These fields pass the arguments of the current run call to the stripes' goroutines.
	ctx      context.Context
	operands operands
	work     partFunc
}

// partFunc processes the i-th part of the vectors in o, using the ring of that stripe.
type partFunc func(ctx context.Context, stripe *Ring, o operands, i int) error

// connectStripes opens the parallel connections over which long vectors can be summed. The argument perSegment is the
// time that one segment took on the plain ring.
//
// Stripes share the network link, and not always fairly, so a segment can take much longer on a stripe. If that could
// come close to the timeout on any rank, no stripes are opened.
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
		s.rings[i], err = New(r.rank, r.size, c, r.opts)
		if err != nil {
			return err
		}
		s.parts[i] = func() { s.ended <- s.runPart(i) }
		c.notify(s.broken)
	}
	w.long.sum, w.stripes = s.sum, s
	return nil
}

// sum splits v into stripeCount parts and sums them across all ranks in parallel.
func (s *stripes) sum(ctx context.Context, r *Ring, v []int32) error {
	return s.run(ctx, r, operands{v: v}, sumPart)
}

// sumPart sums the i-th part of o.v over the given stripe's ring.
func sumPart(ctx context.Context, stripe *Ring, o operands, i int) error {
	lo, hi := part(0, len(o.v), stripeCount, i)
	return stripe.SumInt32(ctx, o.v[lo:hi])
}

// run calls work concurrently for every stripe and waits for all calls to return. The first error breaks the main
// ring's connection, which in turn breaks all stripes.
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

// asDeparture converts the error of a stripe that has lost a neighbour into ErrLeft, if that neighbour has left the
// main ring cleanly.
//
// On a slow link, a departing neighbour may have to drop a stripe's connection in the middle of a segment, which looks
// like a crash. The main ring is idle during a striped sum, so it can still be closed cleanly.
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
