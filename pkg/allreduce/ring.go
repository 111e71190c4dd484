package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce/internal/shm"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Options configures a Ring. A field that is zero selects the default. All ranks of a ring must use the same
// Generation, SegmentBytes and Window.
type Options struct {
	// Generation identifies the current set of ring members. Every segment carries it, and segments from any other
	// generation are rejected.
	Generation uint64
	// Members lists the worker IDs in order of rank, for use in error messages. If it is empty, errors refer to "rank
	// N".
	Members []string
	// SegmentBytes is the maximum payload size of a message. Smaller messages overlap better with computation, while
	// larger messages have less overhead. It must be a multiple of 4 and at most MaxSegmentBytes. The default is
	// DefaultSegmentBytes, but Conn.Ring uses half of that if all ranks are on one machine.
	SegmentBytes int
	// Window is the maximum number of segments that a rank sends ahead of those that it has received. The default is
	// DefaultWindow, but Conn.Ring uses half of that if all ranks are on one machine. DefaultWindow is also the
	// maximum, because links are only required to buffer that many segments.
	Window int
	// StepTimeout is the maximum time to wait for one segment from a neighbour. It therefore also limits how long the
	// slowest rank may take to reach the same operation. The default is 30 s.
	StepTimeout time.Duration
}

// These are the defaults and limits for the fields of Options.
const (
	DefaultSegmentBytes = 512 << 10
	MaxSegmentBytes     = 2 << 20
	DefaultWindow       = 8
	DefaultStepTimeout  = 30 * time.Second
)

// These smaller defaults for Options apply when all ranks are on one machine. There is no network link to saturate in
// that case, and the data in flight should fit into the CPU caches.
const (
	localSegmentBytes = shm.SlotSize
	localWindow       = DefaultWindow / 2
)

// withDefaults returns a copy of o with defaults in place of zero fields. The error lists every invalid field.
func (o Options) withDefaults(size int) (Options, error) {
	if o.SegmentBytes == 0 {
		o.SegmentBytes = DefaultSegmentBytes
	}
	if o.Window == 0 {
		o.Window = DefaultWindow
	}
	if o.StepTimeout == 0 {
		o.StepTimeout = DefaultStepTimeout
	}
	var errs []error
	if o.SegmentBytes < 4 || o.SegmentBytes > MaxSegmentBytes || o.SegmentBytes%4 != 0 {
		errs = append(errs, fmt.Errorf("SegmentBytes is %d, but it must be a multiple of 4 from 4 to %d", o.SegmentBytes, MaxSegmentBytes))
	}
	if o.Window < 1 || o.Window > DefaultWindow {
		errs = append(errs, fmt.Errorf("Window is %d, but it must be 1 to %d, which is the number of segments that a link can buffer", o.Window, DefaultWindow))
	}
	if o.StepTimeout < 0 {
		errs = append(errs, fmt.Errorf("StepTimeout is %s, but it must not be negative", o.StepTimeout))
	}
	if len(o.Members) != 0 && len(o.Members) != size {
		errs = append(errs, fmt.Errorf("Members has %d names, but the ring has %d members", len(o.Members), size))
	}
	return o, errors.Join(errs...)
}

// Ring is one worker's handle for summing vectors across all workers (ranks) of a ring. All ranks must call the same
// operations in the same order. A Ring is not safe for concurrent use. It does not need to be closed, but its link
// does.
type Ring struct {
	rank, size int
	link       ringlink.Link
	opts       Options
	hops       []ringHop
	engine     *tensor.Engine // engine performs the additions on the calling goroutine.
	done       uint64         // done counts the operations so far, and numbers them in message headers.
	sent       int64          // sent counts the payload bytes that this rank has sent.
	broken     error          // broken is the error that made the ring unusable, or nil.
	// selector picks the fastest algorithm. It is nil if there is only one rank, or if the Ring was not created by
	// Conn.Ring.
	selector *selector
	// plain holds the rounds and the link of the basic ring algorithm, for use by bit-packed sums and all-gathers.
	plain     route
	gathering wave // gathering is the last part of a packed sum whose all-gather has not finished yet.
	// striped refers to the parallel connections on which an unfinished bit-packed sum is still running. It is nil if
	// there is no such sum.
	striped *stripes
	packed  []byte        // packed is a scratch buffer for one message of a packed sum or an all-gather.
	packing time.Duration // packing is the total time spent rounding, packing and unpacking integers.
}

// New returns the Ring for the given rank in a ring of size ranks. The link may be nil if size is 1.
func New(rank, size int, link ringlink.Link, opts Options) (*Ring, error) {
	if size < 1 || rank < 0 || rank >= size {
		return nil, fmt.Errorf("allreduce: rank %d of %d is not valid: the rank must be at least 0 and less than the ring's size", rank, size)
	}
	if size > 1 && link == nil {
		return nil, fmt.Errorf("allreduce: a ring of %d members needs a link, but the link is nil", size)
	}
	if !littleEndian() {
		return nil, errors.New("allreduce: this machine is big-endian, but lockstep's all-reduce needs little-endian machines")
	}
	opts, err := opts.withDefaults(size)
	if err != nil {
		return nil, fmt.Errorf("allreduce: %w", err)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return nil, fmt.Errorf("allreduce: %w", err)
	}
	r := &Ring{rank: rank, size: size, link: link, opts: opts, hops: planHops(rank, size), engine: engine, plain: route{links: []ringlink.Link{link}}}
	for _, h := range r.hops {
		r.plain.folds = append(r.plain.folds, fold{distance: 1, send: h.Send, recv: h.Recv, chunks: 1, reduce: h.Reduce})
	}
	return r, nil
}

// Rank returns this rank's position.
func (r *Ring) Rank() int { return r.rank }

// Size returns the number of ranks.
func (r *Ring) Size() int { return r.size }

// Sent returns the number of bytes that this rank has sent so far, without headers.
func (r *Ring) Sent() int64 { return r.sent }

// Near reports whether all ranks are on one machine and the left neighbour sends through shared memory. In that case
// the ranks also share the CPUs, so overlapping the all-reduce with computation gains nothing.
func (r *Ring) Near() bool {
	c, ok := r.link.(*Conn)
	return ok && c.left != nil && c.left.near() && c.m.onOneMachine()
}

// SumInt32 replaces v, on every rank, with the element-wise sum of the vectors of all ranks. Sums wrap around on
// overflow. All ranks must pass vectors of the same length.
//
// After an error, v holds partial sums and must be discarded. The ring is then broken, and the caller should close its
// link. Success on this rank does not imply success on the others, because a rank may have died in the last round.
func (r *Ring) SumInt32(ctx context.Context, v []int32) error {
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	if r.selector != nil && r.broken == nil && len(v) > 0 {
		return r.selector.sum(ctx, r, v)
	}
	return sum(ctx, r, v, ringlink.Int32)
}

// SumFloat32 is like [Ring.SumInt32], but for float32. All ranks get bit-identical results. However, the order of the
// additions, and hence the rounding, depends on the size of the ring.
func (r *Ring) SumFloat32(ctx context.Context, v []float32) error {
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	return sum(ctx, r, v, ringlink.Float32)
}

// operation holds the state of one ring all-reduce in progress. It lives on the caller's stack.
type operation[T number] struct {
	*Ring
	Schedule
	v       []T
	kind    ringlink.Kind
	inPlace *inPlace // inPlace receives segments directly into v. It is nil if the link does not support that.
}

func sum[T number](ctx context.Context, r *Ring, v []T, kind ringlink.Kind) error {
	if r.broken != nil {
		return fmt.Errorf("an earlier all-reduce between these workers already failed: %w", r.broken)
	}
	if r.size == 1 || len(v) == 0 {
		return ctx.Err()
	}
	o := operation[T]{
		Ring: r, v: v, kind: kind,
		Schedule: Schedule{newLayout(len(v), r.size, r.opts.SegmentBytes/4, r.opts.Window), r.hops},
	}
	if err := o.runInPlace(ctx); err != nil {
		r.broken = err
		return err
	}
	r.done++
	return nil
}

// runInPlace runs the all-reduce. If the link is a Conn, its reader goroutine writes received segments directly into
// the vector, which saves a copy.
func (o *operation[T]) runInPlace(ctx context.Context) error {
	c, ok := o.link.(*Conn)
	if !ok {
		return o.run(ctx)
	}
	o.inPlace = c.inPlace
	o.inPlace.begin(bytesOf(o.v), o.Schedule, ringlink.Header{Generation: o.opts.Generation, Operation: o.done, Kind: o.kind})
	err := o.run(ctx)
	if err != nil {
		c.fail(err) // Break the connection to interrupt the reader, which may be blocked in the middle of a segment.
	}
	o.inPlace.end()
	return err
}

// run sends and receives all segments of the all-reduce. It starts by sending one chunk's worth of segments, and then
// sends one more segment for each segment that it receives. The index t counts segments across all rounds of all
// blocks.
func (o *operation[T]) run(ctx context.Context) error {
	total := o.Messages()
	for t := range o.Ahead() {
		if err := o.send(ctx, t); err != nil {
			return err
		}
	}
	for t := range total {
		if err := o.recv(ctx, t); err != nil {
			return err
		}
		if t+o.Ahead() < total {
			if err := o.send(ctx, t+o.Ahead()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *operation[T]) send(ctx context.Context, t int) error {
	h, part, _ := o.segment(t, true)
	if err := o.link.Send(ctx, o.opts.StepTimeout, h, bytesOf(part)); err != nil {
		return o.blame(o.rank+1, int(h.Round), err)
	}
	o.sent += int64(h.Bytes)
	if o.inPlace != nil {
		o.inPlace.sent.Add(1)
	}
	return nil
}

func (o *operation[T]) recv(ctx context.Context, t int) error {
	want, part, hop := o.segment(t, false)
	s, err := o.link.Recv(ctx, o.opts.StepTimeout)
	if err != nil {
		return o.blame(o.rank-1, int(want.Round), err)
	}
	defer s.Free()
	if err := check(s, want); err != nil {
		return o.blame(o.rank-1, int(want.Round), err)
	}
	switch {
	case s.InPlace:
	case hop.Reduce:
		add(o.engine, part, s.Payload)
	default:
		copy(bytesOf(part), s.Payload)
	}
	return nil
}

// segment returns the header of segment number t, the part of the vector that the segment covers, and the plan for its
// round. It describes an outgoing segment if sent is true, and an incoming segment otherwise.
func (o *operation[T]) segment(t int, sent bool) (ringlink.Header, []T, ringHop) {
	h, lo, hi, hop := o.message(t, sent)
	h.Generation, h.Operation, h.Kind = o.opts.Generation, o.done, o.kind
	return h, o.v[lo:hi], hop
}

// check returns an error unless s has the expected header, and a payload of the length that the header declares.
func check(s *ringlink.Segment, want ringlink.Header) error {
	if err := ringlink.Match(s.Header, want); err != nil || s.InPlace {
		return err
	}
	if n := len(s.Payload); n != int(want.Bytes) {
		return fmt.Errorf("%w: its header announces %d bytes of data, but %d arrived", ringlink.ErrFrame, want.Bytes, n)
	}
	return nil
}

// blame wraps an error from the given round in a NeighbourError that identifies rank, the peer of the failed send or
// receive. If the link has already identified the failed neighbour, blame keeps that neighbour instead. Errors with a
// local cause, such as cancellation, are not attributed to any neighbour.
func (r *Ring) blame(rank, round int, err error) error {
	var known *NeighbourError
	if errors.As(err, &known) {
		return &NeighbourError{WorkerID: known.WorkerID, Address: known.Address, Round: round, Err: known.Err}
	}
	for _, own := range []error{context.Canceled, context.DeadlineExceeded, ErrClosed, ErrStale} {
		if errors.Is(err, own) {
			return fmt.Errorf("the all-reduce between the workers failed (round %d): %w", round, err)
		}
	}
	return &NeighbourError{WorkerID: r.name(mod(rank, r.size)), Round: round, Err: err}
}

func (r *Ring) name(rank int) string {
	if len(r.opts.Members) == 0 {
		return fmt.Sprintf("rank %d", rank)
	}
	return r.opts.Members[rank]
}
