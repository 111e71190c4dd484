package worker

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// toyReplicas trains the lanes of a toy one by one. In a round it changes the state of the
// toy, so a generation that forgets to Rewind has another result.
type toyReplicas struct {
	t     *toy
	open  bool
	start []nn.Tensor
	lane  int
	moves []int32
	stats []int32 // per lane: rows, loss (2 words)
	share func([]int32) error
	seen  []int32 // per lane: steps in this round
}

func newToyReplicas(t *toy) *toyReplicas {
	return &toyReplicas{t: t, moves: make([]int32, len(t.w)), stats: make([]int32, 3*t.lanes), seen: make([]int32, t.lanes)}
}

func (r *toyReplicas) Step(b *nn.Batch) error {
	lane := b.Lanes[0]
	if !r.open {
		r.open, r.start = true, nil
		for _, s := range r.t.Checkpoint() {
			s.F32, s.I32 = slices.Clone(s.F32), slices.Clone(s.I32)
			r.start = append(r.start, s)
		}
		clear(r.moves)
		clear(r.stats)
		clear(r.seen)
	} else if lane != r.lane {
		r.finish()
	}
	r.lane = lane
	r.seen[lane]++
	if b.Len() == 0 {
		return nil
	}
	for repeat := true; repeat; {
		if err := r.t.Gradient(b, func(int) {}); err != nil {
			return err
		}
		o, err := r.t.Settle()
		if err == nil && !o.Repeat {
			o, err = r.t.Apply()
		}
		if err != nil {
			return err
		}
		if repeat = o.Repeat; !repeat {
			words := r.stats[3*lane:]
			_, loss := total(words, 1, 3)
			bits := math.Float64bits(loss + o.Loss*float64(o.Records))
			words[0], words[1], words[2] = words[0]+int32(o.Records), int32(bits>>32), int32(bits)
		}
	}
	return nil
}

// finish adds what the lane has learnt to moves.
func (r *toyReplicas) finish() {
	for i, w := range r.t.w {
		r.moves[i] += int32(math.Ldexp(float64(w-r.start[0].F32[i]), 16))
	}
	_ = r.t.SetState(r.start)
}

func (r *toyReplicas) Gradient(_ *nn.Batch, ready func(int)) error {
	r.finish()
	if r.share != nil {
		if err := r.share(r.seen); err != nil {
			return err
		}
	}
	ready(0)
	return nil
}

func (r *toyReplicas) ShareWith(sum func([]int32) error) { r.share = sum }
func (r *toyReplicas) CatchUp()                          {}
func (r *toyReplicas) Buckets() []nn.Bucket              { return []nn.Bucket{{Int: r.moves}} }
func (r *toyReplicas) Stats() []int32                    { return r.stats }

func (r *toyReplicas) Rewind() {
	if r.open {
		_ = r.t.SetState(r.start)
		r.open = false
	}
}

func (r *toyReplicas) Commit() (nn.Outcome, error) {
	r.t.hook("before commit")
	defer r.t.hook("after commit")
	r.Rewind()
	for i, m := range r.moves {
		r.t.w[i] += float32(math.Ldexp(float64(m), -16) / float64(r.t.lanes))
		r.t.slot[i] += r.t.w[i] * float32(r.seen[0])
	}
	rows, loss := total(r.stats, r.t.lanes, 3)
	r.t.metrics[0] = float64(r.seen[r.t.lanes-1])
	return r.t.outcome(rows, loss), nil
}
