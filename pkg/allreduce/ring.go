package allreduce

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/allreduce/internal/shm"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Options set how a Ring works. The zero value of a field stands for the
// default. All ranks of a ring need the same Generation, SegmentBytes and
// Window.
type Options struct {
	// Generation is carried by every segment; another one is refused.
	Generation uint64
	// Members are the worker ids by rank, for errors. Empty: "rank N".
	Members []string
	// SegmentBytes is the most a message carries: a multiple of 4 up to
	// MaxSegmentBytes. Default DefaultSegmentBytes, or half of it where Conn.Ring finds
	// all ranks on one machine. Smaller ones overlap better, larger ones cost fewer
	// messages.
	SegmentBytes int
	// Window is the largest number of segments that a rank sends ahead of what it receives.
	// Default DefaultWindow, which is the most: a link must hold that many; half of it
	// where Conn.Ring finds all ranks on one machine.
	Window int
	// StepTimeout is the longest wait for one segment of a neighbour, that is for
	// the slowest rank to come to the same operation. Default 30 s.
	StepTimeout time.Duration
}

// Defaults and bounds of Options.
const (
	DefaultSegmentBytes = 512 << 10
	MaxSegmentBytes     = 2 << 20
	DefaultWindow       = 8
	DefaultStepTimeout  = 30 * time.Second
)

// Defaults of Options for a ring on one machine. No wire needs to be kept full there,
// and what is on its way should fit into the caches of the processor.
const (
	localSegmentBytes = shm.SlotSize
	localWindow       = DefaultWindow / 2
)

// withDefaults fills in what is zero and reports all that is wrong.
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
		errs = append(errs, fmt.Errorf("SegmentBytes %d: must be a multiple of 4 from 4 to %d", o.SegmentBytes, MaxSegmentBytes))
	}
	if o.Window < 1 || o.Window > DefaultWindow {
		errs = append(errs, fmt.Errorf("Window %d: must be 1 to %d, what every link holds", o.Window, DefaultWindow))
	}
	if o.StepTimeout < 0 {
		errs = append(errs, fmt.Errorf("StepTimeout %s: must not be negative", o.StepTimeout))
	}
	if len(o.Members) != 0 && len(o.Members) != size {
		errs = append(errs, fmt.Errorf("Members: %d names for a ring of %d", len(o.Members), size))
	}
	return o, errors.Join(errs...)
}

// Ring sums vectors over its ranks. The ranks do the same operations in the
// same order. One goroutine at a time may use it. It needs no closing, but its link does.
type Ring struct {
	rank, size int
	link       Link
	opts       Options
	hops       []Hop
	engine     *tensor.Engine // adds, on the caller's thread
	done       uint64         // operations finished
	sent       int64          // bytes of numbers
	broken     error          // why the ring can not be used any more
	selector   *selector      // nil in a ring of one and without a Conn
	plain      route          // the hops, for packed sums
	gathering  wave           // of the packed sum that is not complete yet
	striped    *stripes       // if they have that sum instead
	packed     []byte         // a message of a packed sum
	packing    time.Duration  // spent rounding, packing and unpacking
}

// New makes the ring of one rank. A ring of one needs no link.
func New(rank, size int, link Link, opts Options) (*Ring, error) {
	if size < 1 || rank < 0 || rank >= size {
		return nil, fmt.Errorf("allreduce: rank %d of %d: must be at least 0 and below the size", rank, size)
	}
	if size > 1 && link == nil {
		return nil, fmt.Errorf("allreduce: a ring of %d needs a link", size)
	}
	if !littleEndian() {
		return nil, errors.New("allreduce: this machine is big-endian; rings of lockstep need little-endian machines")
	}
	opts, err := opts.withDefaults(size)
	if err != nil {
		return nil, fmt.Errorf("allreduce: %w", err)
	}
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		return nil, fmt.Errorf("allreduce: %w", err)
	}
	r := &Ring{rank: rank, size: size, link: link, opts: opts, hops: Plan(rank, size), engine: engine, plain: route{links: []Link{link}}}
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

// Near reports whether all ranks are on one machine and the left neighbour sends through its
// memory. Then they share the processors too, and summing while computing gains nothing.
func (r *Ring) Near() bool {
	c, ok := r.link.(*Conn)
	return ok && c.left != nil && c.left.near() && c.m.onOneMachine()
}

// SumInt32 replaces v, on every rank, by the sum of the v of all ranks; sums
// wrap around. Every rank must give the same length. After an error v is partly
// summed and must be thrown away, and the ring is broken: close its link. That
// this rank has the sum does not say that every other has: one may have died in
// the last round.
func (r *Ring) SumInt32(ctx context.Context, v []int32) error {
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	if r.selector != nil && r.broken == nil && len(v) > 0 {
		return r.selector.sum(ctx, r, v)
	}
	return sum(ctx, r, v, Int32)
}

// SumFloat32 is SumInt32 for float32. The order of the additions depends on the
// size of the ring, but all ranks get the same bits.
func (r *Ring) SumFloat32(ctx context.Context, v []float32) error {
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	return sum(ctx, r, v, Float32)
}

// operation is one sum under way. It lives on the stack of the caller.
type operation[T number] struct {
	*Ring
	Schedule
	v       []T
	kind    Kind
	inPlace *inPlace // nil if all segments are buffered
}

func sum[T number](ctx context.Context, r *Ring, v []T, kind Kind) error {
	if r.broken != nil {
		return fmt.Errorf("the ring broke earlier: %w", r.broken)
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

// runInPlace is run, with segments received straight into the vector where the link can do that.
func (o *operation[T]) runInPlace(ctx context.Context) error {
	c, ok := o.link.(*Conn)
	if !ok {
		return o.run(ctx)
	}
	o.inPlace = c.inPlace
	o.inPlace.begin(bytesOf(o.v), o.Schedule, Header{Generation: o.opts.Generation, Operation: o.done, Kind: o.kind})
	err := o.run(ctx)
	if err != nil {
		c.fail(err) // the reader may be waiting in the middle of a segment
	}
	o.inPlace.end()
	return err
}

// run keeps one chunk on its way (see the package comment). Segments are
// numbered through all rounds of all blocks.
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
	case s.inPlace:
	case hop.Reduce:
		add(o.engine, part, s.Payload)
	default:
		replace(part, s.Payload)
	}
	return nil
}

// segment returns the header, the place and the hop of segment t of those that
// are sent or received.
func (o *operation[T]) segment(t int, sent bool) (Header, []T, Hop) {
	h, lo, hi, hop := o.message(t, sent)
	h.Generation, h.Operation, h.Kind = o.opts.Generation, o.done, o.kind
	return h, o.v[lo:hi], hop
}

// check says whether s is the segment that is due, and as long as it says.
func check(s *Segment, want Header) error {
	if err := match(s.Header, want); err != nil || s.inPlace {
		return err
	}
	n := 0
	for _, p := range s.Payload {
		n += len(p)
	}
	if n != int(want.Bytes) {
		return fmt.Errorf("%w: the header says %d bytes of numbers, %d came", ErrFrame, want.Bytes, n)
	}
	return nil
}

// blame makes the error of a round. A link that knows better than the
// direction of the call who failed says so with a NeighbourError of its own.
func (r *Ring) blame(rank, round int, err error) error {
	var known *NeighbourError
	if errors.As(err, &known) {
		return &NeighbourError{WorkerID: known.WorkerID, Address: known.Address, Round: round, Err: known.Err}
	}
	for _, own := range []error{context.Canceled, context.DeadlineExceeded, ErrClosed, ErrStale} {
		if errors.Is(err, own) {
			return fmt.Errorf("ring round %d: %w", round, err)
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
