package nn

import (
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// delay lets the all-reduce of a round overlap with its last steps, the tail. What the tail learns is sent
// with the next round:
//
//	lane    |--- head 1 ---|- tail 1 -|--- head 2 ---|- tail 2 -|
//	ring                   |- head 1 -|              |- tail 1 + head 2 -|
//
// Every round starts from the common parameters, so a lane's tail is a function of the start of its round alone.
// That start stays in the State for one more round. A rank that lacks the tail of a lane, after a failure or a
// move of the lane, replays that round and gets the same bits. Unlike a delay of the whole round, this does not
// oscillate: the head has already done most of what all lanes agree on.
type delay struct {
	// Part of the State:
	previous origin  // the start of the last round
	last     []int32 // the steps of the last round, and of its tail

	tails [][]float32 // per local lane: the move of its tail; during the tail, the weights at its start
	held  []int       // the lanes whose tails of the last round are there
	round
}

// round is what Overlap has planned. The zero round has no delay.
type round struct {
	replayed, length, delayed int // steps
	rest                      func() error
}

// rootGrowth is the factor by which the roots of second moments may grow in a tail, after their unit was chosen.
const rootGrowth = 16

func newDelay(r *Replicas, mem *tensor.Arena) delay {
	d := delay{previous: r.current.allocate(mem), last: make([]int32, 2)}
	for range r.t.grad.MaxLanes {
		d.tails = append(d.tails, mem.Float32(r.t.plan.g.Trained))
	}
	return d
}

// pending returns the number of steps of the last round that were not sent.
func (d *delay) pending() int {
	if d.last == nil {
		return 0
	}
	return int(d.last[1])
}

// Overlap plans the next round of a job with a delay, in which some lanes take some steps. The last round before an
// evaluation or the end of the job has no delay, so that nothing stays unsent.
//
// Each lane must first Step through the replayed steps, which precede the round. The last lane stops the delayed
// steps before the end. Gradient calls rest, which must take them, once the outer gradient is ready.
func (r *Replicas) Overlap(lanes []int, steps int, last bool, rest func() error) (replayed, delayed int) {
	d := &r.delay
	if d.round = (round{length: steps, rest: rest}); !last {
		d.delayed = min(r.t.plan.g.Local.Delay, steps-1)
	}
	if d.pending() > 0 && !slices.Equal(lanes, d.held) {
		d.replayed = int(d.last[0])
	}
	return d.replayed, d.delayed
}

// afterStep begins and ends the tails of the current lane.
func (r *Replicas) afterStep() {
	d, weights := &r.delay, r.current.weights()
	switch {
	case r.taken == 0: // the replay is over
		r.idle.restore(weights, d.previous.weights())
		r.endTail()
		r.current.set(r.t.grad.Eng, &r.start)
		r.restart()
	case r.taken == -d.pending(), d.delayed > 0 && r.taken == d.length-d.delayed:
		if r.idle.restore(weights, r.from().weights()); r.taken > 0 {
			r.cut(rootGrowth)
		}
		r.t.grad.Eng.Copy(d.tails[len(r.lanes)-1], weights)
	}
}

// endTail keeps the move of the current lane's tail.
func (r *Replicas) endTail() {
	tail := r.delay.tails[len(r.lanes)-1]
	r.t.grad.Eng.Sub(tail, tail, r.current.weights())
}

// commit notes that a round of some lanes, which began at start, is part of the State.
func (d *delay) commit(eng *tensor.Engine, done round, start *origin, lanes []int) {
	if d.last != nil {
		d.previous.set(eng, start)
		d.last[0], d.last[1], d.held = int32(done.length), int32(done.delayed), append(d.held[:0], lanes...)
	}
}

// forget returns to the state before the first round.
func (d *delay) forget() {
	for _, x := range d.previous.floats {
		clear(x)
	}
	for _, x := range d.previous.ints {
		clear(x)
	}
	clear(d.last)
	d.held, d.round = d.held[:0], round{}
}

// tensors returns the part of the trainer's State that a replay needs.
func (d *delay) tensors(p *graph.Plan) (all []Tensor) {
	if d.last == nil {
		return nil
	}
	const prefix = "outer.previous."
	for _, j := range p.Order {
		all = append(all, p.Params[j].Tensor(prefix, d.previous.weights()[p.Params[j].Offset:]))
	}
	for _, t := range []Tensor{
		{Name: "buffers", F32: d.previous.floats[1]}, {Name: "roots", F32: d.previous.floats[2]},
		{Name: "updates", I32: d.previous.ints[0]}, {Name: "exponents", I32: d.previous.ints[1]}, {Name: "steps", I32: d.last},
	} {
		if t.Name, t.Shape = prefix+t.Name, []int{len(t.F32) + len(t.I32)}; t.Shape[0] > 0 {
			all = append(all, t)
		}
	}
	return all
}
