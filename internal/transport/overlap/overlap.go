// Package overlap sums gradients over a ring while the backward pass continues.
//
// A bucket is a run of the gradient that becomes final at once (see package nn). The last
// layer's gradients are final first, so their bucket goes round the ring while earlier
// layers are still computed. Only what the ring does after the backward pass costs time. A step
// allocates nothing.
//
// Every sum pays the latency of the links again. Small sums therefore hide best behind computing,
// but large ones use distant links best. In the first steps the ranks try groups of 1, 2, 4 …
// buckets, until that gets clearly slower, and then keep the [Grouping] with which they waited least. The order
// needs no trial: the plan of the network lays the gradient out in the order in which it becomes final.
//
// Packed sums have short messages, so two of them travel at once: the all-gather of one, and the
// reduce-scatter of the next.
//
// Layers such as batch_norm also exchange words in the middle of a step, and cannot continue without
// the result. Meanwhile the learner catches up on work that it has postponed for this purpose.
//
// With the optimizer muon, each rank computes a part of the update, and the ranks gather the parts before they commit.
// A large update travels in stages, so that the first matrices are gathered while the next ones iterate.
// The ranks stop dividing if the first steps show that the all-gather takes longer than it saves.
//
// Ranks that are near each other share the processors: then the ring would only take time from
// the backward pass, and each sum waits until the caller needs a result.
package overlap

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Ring sums vectors over the ranks of one generation. *allreduce.Ring implements it.
type Ring interface {
	SumInt32(ctx context.Context, v []int32) error
	SumFloat32(ctx context.Context, v []float32) error
	// SumPackedWith sums v, rounded to a width, and exact.
	SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error
	// StartPacked sums only v, and the next sum of any kind completes it.
	StartPacked(ctx context.Context, v []int32, width int) error
	// Gather fills in the parts of the other ranks.
	Gather(ctx context.Context, parts [][]int32) error
	// Sent returns the number of bytes that this rank has sent so far.
	Sent() int64
	Near() bool
	Rank() int
	Size() int
}

// Learner is the part of nn.Trainer that a Pipeline needs.
type Learner interface {
	CatchUp()
	// Buckets and Stats return the same memory in every step. Gradient sets the length of a sparse
	// bucket before the bucket is ready.
	Buckets() []nn.Bucket
	Stats() []int32
}

// Pipeline sums a learner's gradients while its backward pass continues:
//
//	backward   |- bucket 0 -|- bucket 1 -|- bucket 2 -|
//	ring                    |--- 0 ---|  |-- 1 --|    |-- 2 --|- stats -|
//
// Its goroutine, or the caller if the ranks are near, runs the ring operations in the order of
// the buckets, which is the same on all ranks. It handles one step at a time, and cannot be
// used after an error. A step is Begin, Ready for each bucket, and Wait. A nil Pipeline stands for a rank that
// trains alone: there these do nothing.
type Pipeline struct {
	ring    Ring
	learner Learner
	times   *timeline.Recorder
	failed  func(error) error // wraps errors of the ring
	buckets []nn.Bucket
	queue   chan int   // final buckets and other operations; len(buckets) stands for the stats
	words   []int32    // the operand of the current exchange
	summed  chan error // one result per step, exchange and all-gather; closed when the goroutine ends
	ended   chan struct{}
	cancel  context.CancelFunc

	trial       *trial
	division    division
	gather      gather
	kind        Kind          // of the current step
	waited      time.Duration // in the current step
	parts       []part        // see Grouping
	summedParts int           // of the current step
	copied      []int32       // a group whose parts are not adjacent
	// interrupted is set once an exchange has come between two groups. It would have to wait for a packed
	// sum that was only started, so from then on each is completed at once.
	interrupted bool

	near bool
	ctx  context.Context
	err  error // of the first operation that failed
}

// The operations in the queue besides the parts of a step.
const (
	exchange  = -1 - iota // sums Pipeline.words
	stage                 // gathers the next stage of an update
	lastStage             // likewise, and reports the result
)

// New starts a pipeline, which the caller must close. times records when it waits for the ring,
// and failed wraps errors of the ring.
func New(ctx context.Context, r Ring, l Learner, times *timeline.Recorder, failed func(error) error) *Pipeline {
	ctx, cancel := context.WithCancel(ctx)
	buckets := l.Buckets()
	p := &Pipeline{
		ring: r, learner: l, times: times, failed: failed, buckets: buckets,
		// There is room for a whole step, so backward waits for the ring only in an exchange.
		queue:    make(chan int, len(buckets)+2+cost.MaxGatherStages),
		summed:   make(chan error, 1),
		ended:    make(chan struct{}),
		cancel:   cancel,
		trial:    newTrial(Groupings(l), r.Rank(), r.Size()),
		parts:    partsOf(l),
		division: division{times: make([]int32, 2*r.Size())},
		gather:   gather{slices: make([][]int32, r.Size())},
		near:     r.Near(),
		ctx:      ctx,
	}
	if p.near {
		close(p.ended)
	} else {
		go p.run()
	}
	return p
}

// Kind says what a step needs of the ring.
type Kind int

// The kinds of steps.
const (
	Plain Kind = iota
	// Exact leaves packed sums unrounded, so that their checksums add up. The learner rounds them, with the same result.
	Exact
	// Probe sums only the stats, and has no calls of Ready: see nn.Trainer.Probing.
	Probe
)

// Begin begins a step.
func (p *Pipeline) Begin(kind Kind) (err error) {
	if p == nil {
		return nil
	}
	if kind != Probe {
		err = p.reviewDivision()
	}
	p.kind, p.waited = kind, 0
	return err
}

// Ready hands a bucket that is final to the ring, and returns at once.
func (p *Pipeline) Ready(bucket int) {
	if p != nil {
		p.queue <- bucket
	}
}

// Wait hands the stats to the ring, and returns when they and the buckets are summed over all ranks.
func (p *Pipeline) Wait() error {
	switch {
	case p == nil:
		return nil
	case p.kind == Probe:
		return p.Share(p.learner.Stats())
	}
	if err := p.await(len(p.buckets)); err != nil || !p.trial.record(p.waited) {
		return err
	}
	if err := p.Share(p.trial.waits); err != nil {
		return err
	}
	p.trial.decide()
	return nil
}

// SumAtOnce ends the trial before the first step, and chooses the largest groups. They suit a learner that computes
// nothing between its buckets.
func (p *Pipeline) SumAtOnce() { p.trial.current, p.trial.over = len(p.trial.groupings)-1, true }

// Settled reports whether the ranks have chosen their grouping, and whether to divide updates. Steps before that may be slower.
func (p *Pipeline) Settled() bool {
	return p == nil || p.trial.over && (p.division.over || p.division.steps == 0)
}

// await puts the last operation of a step, an exchange or an all-gather into the queue and waits for it.
func (p *Pipeline) await(operation int) error {
	p.queue <- operation
	if operation == exchange && !p.near {
		runtime.Gosched() // lets the sum begin, even if there is only one processor
		p.learner.CatchUp()
	}
	was, began := p.times.Enter(timeline.Waiting), p.times.Now()
	for p.near && len(p.queue) > 0 {
		p.handle(<-p.queue)
	}
	err, running := <-p.summed
	if !running {
		err = context.Cause(p.ctx)
	}
	p.waited += p.times.Now() - began
	p.times.Enter(was)
	return err
}

// Share sums words over all ranks in the middle of a step, after the groups that are
// already final.
func (p *Pipeline) Share(words []int32) error {
	p.words = words
	return p.await(exchange)
}

func (p *Pipeline) run() {
	defer close(p.ended)
	for {
		select {
		case <-p.ctx.Done():
			close(p.summed)
			return
		case i := <-p.queue:
			p.handle(i)
		}
	}
}

// handle runs an operation of the queue.
func (p *Pipeline) handle(i int) {
	if p.err == nil {
		p.err = p.sum(p.ctx, i)
	}
	if i == len(p.buckets) || i == exchange || i == lastStage {
		p.summed <- p.err
	}
}

// sum runs an exchange or a stage, or sums the group that ends with part i, if there is one.
func (p *Pipeline) sum(ctx context.Context, i int) (err error) {
	defer panics.Catch(&err)
	if i == stage || i == lastStage {
		return p.gatherStage(ctx)
	}
	if i == exchange {
		p.interrupted = p.interrupted || p.summedParts > 0
		if err := p.ring.SumInt32(ctx, p.words); err != nil {
			return p.failed(fmt.Errorf("sum statistics: %w", err))
		}
		return nil
	}
	if !p.trial.grouping()[i] {
		return nil
	}
	switch {
	case i < len(p.buckets) && p.buckets[i].Int == nil:
		err = p.ring.SumFloat32(ctx, p.buckets[i].Float)
	case i < len(p.buckets) && p.buckets[i].Sparse:
		err = p.sumInts(ctx, p.buckets[i].Int, p.buckets[i].Bits, nil)
	default:
		err = p.sumGroup(ctx, p.parts[p.summedParts:i+1])
	}
	if err != nil {
		return p.failed(fmt.Errorf("sum parts %d to %d of the step's %d: %w", p.summedParts+1, i+1, len(p.parts), err))
	}
	p.summedParts = (i + 1) % len(p.parts)
	return nil
}

// sumInts sums a vector, which is packed unless bits is 0. Only a packed one can have exact words with it.
func (p *Pipeline) sumInts(ctx context.Context, v []int32, bits int, exact []int32) error {
	if bits != 0 && p.kind == Exact {
		bits = 32
	}
	switch {
	case bits == 0:
		return p.ring.SumInt32(ctx, v)
	case p.interrupted || len(exact) > 0:
		return p.ring.SumPackedWith(ctx, v, bits, exact)
	}
	return p.ring.StartPacked(ctx, v, bits) // the stats complete the last one of a step
}

// sumGroup sums several parts in one operation of the ring.
func (p *Pipeline) sumGroup(ctx context.Context, group []part) error {
	packed, parts := splitPacked(group)
	sum := func(exact []int32) error {
		if len(packed) == 0 {
			return p.ring.SumInt32(ctx, exact)
		}
		v, _ := adjacent(packed)
		return p.sumInts(ctx, v, packed[0].bits, exact)
	}
	if all, ok := adjacent(parts); ok {
		return sum(all)
	}
	p.copied = p.copied[:0]
	for _, part := range parts {
		p.copied = append(p.copied, part.words...)
	}
	if err := sum(p.copied); err != nil {
		return err
	}
	sums := p.copied
	for _, part := range parts {
		sums = sums[copy(part.words, sums):]
	}
	return nil
}

// Close ends the pipeline's goroutine and waits for it.
func (p *Pipeline) Close() {
	if p != nil {
		p.cancel()
		<-p.ended
	}
}
