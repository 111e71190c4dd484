// Package overlap all-reduces gradients over a ring of workers while the backward pass is still running.
//
// A bucket is a contiguous range of the gradient that becomes final at one point of the backward pass (see package nn).
// The last layer's gradients are final first, so their bucket is all-reduced while earlier layers are still being
// computed. Only the communication that remains after the backward pass adds to the step time. A step allocates no
// memory.
//
// # Grouping buckets
//
// Every all-reduce pays the latency of the links. Small all-reduces overlap best with computation, but large ones use
// high-latency links more efficiently. During the first steps, the ranks therefore try groups of 1, 2, 4 … buckets per
// all-reduce, until steps get clearly slower. They then keep the [Grouping] with which they waited least. The order of
// the buckets needs no tuning, because the network lays out the gradient in the order in which it becomes final.
//
// A packed all-reduce quantizes its values to fewer bits. Its messages are short, so two are pipelined: the all-gather
// of one group travels together with the reduce-scatter of the next.
//
// # Other communication
//
// Layers such as batch_norm also all-reduce statistics in the middle of a step, and cannot continue without the result.
// We call this an exchange. While it waits, the learner does work that it has postponed for this purpose.
//
// With the muon optimizer, each rank computes a part of the update, and the ranks all-gather the parts before they
// commit the step. A large update is gathered in stages, so that the first matrices travel while the next ones are
// computed. The ranks stop splitting the update if the first steps show that the all-gather costs more time than it
// saves.
//
// # Ranks on one machine
//
// Ranks on the same machine share its CPUs, so background communication would only slow down the backward pass. In that
// case each all-reduce is deferred until the caller needs a result.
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

// Ring runs collective operations over the workers that currently train a job. *allreduce.Ring implements it.
type Ring interface {
	SumInt32(ctx context.Context, v []int32) error
	SumFloat32(ctx context.Context, v []float32) error
	// SumPackedWith all-reduces two vectors in one operation. The first vector is quantized to the given bit width, and
	// the second is summed without rounding.
	SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error
	// StartPacked starts an all-reduce of v, quantized to width bits. The next all-reduce of any kind completes it.
	StartPacked(ctx context.Context, v []int32, width int) error
	// Gather is an all-gather: it fills in each parts[i] with the values from rank i.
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
	// Buckets and Stats return the gradient buckets and the step's statistics, backed by the same memory in every step.
	// The length of a sparse bucket changes, but the backward pass sets it before the bucket is reported as ready.
	Buckets() []nn.Bucket
	Stats() []int32
}

// Pipeline all-reduces a learner's gradients while its backward pass continues:
//
//	backward   |- bucket 0 -|- bucket 1 -|- bucket 2 -|
//	ring                    |--- 0 ---|  |-- 1 --|    |-- 2 --|- stats -|
//
// For each step, call Begin, then Ready for each bucket, and then Wait. The ring operations run in bucket order, which
// is the same on all ranks. They run on a background goroutine, or on the caller's goroutine if the ranks share a
// machine.
//
// A Pipeline handles one step at a time, and cannot be used after an error. A rank that trains alone uses a nil
// Pipeline, on which Begin, Ready and Wait do nothing.
type Pipeline struct {
	ring    Ring
	learner Learner
	times   *timeline.Recorder
	failed  func(error) error // failed is the caller's callback that wraps each error from a ring operation.
	buckets []nn.Bucket
	// queue holds the pending ring operations. A value is the index of a finished bucket, len(buckets) for the step's
	// statistics, or one of the constants exchange, stage and lastStage.
	queue chan int
	words []int32 // words is the vector that the current call of Share all-reduces.
	// summed delivers one result for each call of Wait, Share and Gather. It is closed when the background goroutine
	// exits.
	summed chan error
	ended  chan struct{}
	cancel context.CancelFunc

	trial    *trial
	division division
	gather   gather
	kind     Kind          // kind selects which all-reduces the current training step needs.
	waited   time.Duration // waited is how long the current step has waited for the ring.
	parts    []part        // parts holds the gradient buckets, followed by the step's statistics.
	// summedParts counts the elements of parts (gradient buckets and statistics) that the current step has all-reduced
	// so far.
	summedParts int
	// copied is a scratch buffer. Vectors that share one all-reduce are copied into it if they are not adjacent in
	// memory.
	copied []int32
	// interrupted is set once a layer such as batch_norm has needed an all-reduce between two groups of gradient
	// buckets. That all-reduce would be delayed by any quantized all-reduce that was started but not finished. Once
	// this flag is set, quantized all-reduces are therefore always completed immediately.
	interrupted bool

	near bool
	ctx  context.Context
	err  error // err is the error of the first operation that failed.
}

// These values in Pipeline.queue stand for operations other than the all-reduce of a bucket or of the statistics.
const (
	exchange  = -1 - iota // exchange all-reduces the vector that was passed to Share in the middle of a step.
	stage                 // stage runs the next stage of the all-gather of an optimizer update.
	lastStage             // lastStage runs the final stage of the all-gather of an optimizer update, and reports the result.
)

// New starts a pipeline, which the caller must close. The recorder receives the time that the pipeline spends waiting
// for the ring. The failed callback wraps any error that the ring returns.
func New(ctx context.Context, r Ring, l Learner, times *timeline.Recorder, failed func(error) error) *Pipeline {
	ctx, cancel := context.WithCancel(ctx)
	buckets := l.Buckets()
	p := &Pipeline{
		ring: r, learner: l, times: times, failed: failed, buckets: buckets,
		// The queue can hold the operations of a whole step, so handing over a bucket never blocks the backward pass.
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

// Kind specifies which all-reduces a training step needs.
type Kind int

// The kinds of steps.
const (
	Plain Kind = iota
	// Exact is a step in which the gradient buckets that would normally be quantized are all-reduced at full precision,
	// so that their checksums still add up. The learner rounds the sums afterwards, which gives the same result.
	Exact
	// Probe is a step that all-reduces only the statistics and no gradients, so Ready is not called (see
	// nn.Trainer.Probing).
	Probe
)

// Begin starts a training step of the given kind.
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

// Ready queues a bucket for all-reduce once its gradients are final. It does not block.
func (p *Pipeline) Ready(bucket int) {
	if p != nil {
		p.queue <- bucket
	}
}

// Wait queues the step's statistics for all-reduce, and blocks until the statistics and all buckets have been summed
// over all ranks.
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

// SumAtOnce makes the pipeline combine as many gradient buckets as possible into each all-reduce, without timing the
// alternatives. Call it before the first step if the learner computes nothing between its buckets, so that there is
// nothing to overlap.
func (p *Pipeline) SumAtOnce() { p.trial.current, p.trial.over = len(p.trial.groupings)-1, true }

// Settled reports whether the ranks have finished tuning how to group buckets and whether to split optimizer updates.
// Steps may be slower until then.
func (p *Pipeline) Settled() bool {
	return p == nil || p.trial.over && (p.division.over || p.division.steps == 0)
}

// await queues an operation whose result the caller needs, and waits for it. The operation is a step's final
// all-reduce, a mid-step exchange, or the last stage of an all-gather.
func (p *Pipeline) await(operation int) error {
	p.queue <- operation
	if operation == exchange && !p.near {
		runtime.Gosched() // Yield, so that the all-reduce can start even if there is only one CPU.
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

// Share all-reduces a vector in the middle of a step, as batch_norm needs, and waits for the result. The all-reduce
// runs after the groups of gradient buckets that are already queued.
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

// handle runs one queued operation, unless an earlier one has failed. If the caller is waiting for the operation,
// handle delivers the result.
func (p *Pipeline) handle(i int) {
	if p.err == nil {
		p.err = p.sum(p.ctx, i)
	}
	if i == len(p.buckets) || i == exchange || i == lastStage {
		p.summed <- p.err
	}
}

// sum runs the queued operation i. If i is the index of a bucket or of the statistics, sum all-reduces the group that
// ends there, and does nothing if the group is not complete yet.
func (p *Pipeline) sum(ctx context.Context, i int) (err error) {
	defer panics.Catch(&err)
	if i == stage || i == lastStage {
		return p.gatherStage(ctx)
	}
	if i == exchange {
		p.interrupted = p.interrupted || p.summedParts > 0
		if err := p.ring.SumInt32(ctx, p.words); err != nil {
			return p.failed(fmt.Errorf("the workers could not finish an all-reduce during a training step: %w", err))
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
		return p.failed(fmt.Errorf("the workers could not sum their gradients (buckets %d to %d of %d): %w", p.summedParts+1, i+1, len(p.parts), err))
	}
	p.summedParts = (i + 1) % len(p.parts)
	return nil
}

// sumInts all-reduces a vector, quantized to the given number of bits, or unquantized if bits is 0. A quantized vector
// may be accompanied by a second one, exact, which is summed in the same operation without rounding.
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
	// The next all-reduce completes this one. The statistics always come last, so none is left unfinished.
	return p.ring.StartPacked(ctx, v, bits)
}

// sumGroup all-reduces several vectors, such as gradient buckets, in a single ring operation.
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
