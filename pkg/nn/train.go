package nn

import (
	"fmt"
	"math"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Trainer trains a network: it is a plan with memory. Only one goroutine at a time may
// use it.
type Trainer struct {
	eng               *tensor.Engine
	plan              *Plan
	maxRows, maxLanes int
	mem               tensor.Arena

	// The replicated state.
	w         []float32     // all parameters
	slots     [][][]float32 // per network, those of its optimiser, each as large as its trained part of w
	ema       []float32     // running mean of w; may be nil
	buffers   []float32     // the state of layers
	updates   []int32       // one element: the number of updates so far
	exponents []int32       // e for each parameter
	slowing   []int32       // state of Plan.slow; may be nil
	stopping  []int32       // state of Plan.stop; may be nil
	best      []float32     // parameters and buffers of the best evaluation; may be nil
	replicas  *Replicas     // nil without local steps

	confusion *Confusion // counts of evaluations; nil unless requested

	// The gradient. In exact arithmetic ints holds the sums and floats the mean
	// gradient before an update; in fast arithmetic floats holds both.
	ints    []int32
	floats  []float32
	grads   []tensor.Grad // per parameter: views of ints or floats
	maxima  []float32     // (params, maxLanes)
	buckets []Bucket
	ends    []int       // where each bucket ends in the flat buffer
	narrow  *narrowSums // nil if the sums of a step have 32 bits
	outer   *narrowSums // nil if the sums of a round have 32 bits
	brief   *briefStats // nil if ranks exchange stats in full

	// The memory of a batch.
	acts, dacts [][]float32
	units       []nodeMemory
	scratch     []float32
	packed      tensor.Packed
	laneRows    []int
	rowLoss     []float32
	rowWeight   []float32
	rowCounts   []float32
	lossScratch []float32
	lossWork    []float64
	noGrad      tensor.Grad // for parameters that are not to change
	shared      []int32     // (V, words), exchanged between ranks within a step
	share       func(words []int32) error
	postponed   Pass               // the pass that CatchUp completes; its node is nil if there is none
	watch       func(running bool) // see WatchBackward; may be nil
	step        Step
	commit      CommitPass
	tensor      update

	layout  layout
	stats   []int32
	tallies []float64 // (V, layout.tally) of this step
	eval    []float64 // (V, layout.tally) of the evaluation
	evalOut []int32
	total   []float64
	metrics []float64
	ranking ranking // without lanes unless a metric ranks records
	cursor  [2]int  // epoch and step of the last Gradient
	part    Batch   // the lanes of a batch that are computed now

	features [2]*features // of training records and of records in evaluations; may be nil
	missing  []int        // rows of part whose features are not kept
	missed   Batch        // the records of those rows
}

// bucketSize is the number of elements in a bucket, which is then 1 MiB, or less for sums of
// fewer than 32 bits.
const bucketSize = 1 << 18

// Bucket is a part of the flat gradient that is handed to the ring at once. Exactly
// one of its slices is set.
type Bucket struct {
	Int   []int32   // exact arithmetic; may hold several packed numbers in each element
	Float []float32 // fast arithmetic
}

// NewTrainer allocates a trainer for batches of at most maxLanes lanes. It computes at
// most maxRows records at once, so no lane may have more. The parameters are zero until
// Init or SetState.
func NewTrainer(eng *tensor.Engine, plan *Plan, maxRows, maxLanes int) (*Trainer, error) {
	if maxRows < 1 || maxLanes < 1 || maxLanes > plan.spec.Lanes {
		return nil, fmt.Errorf("nn: cannot make a trainer for %d rows in %d of %d lanes", maxRows, maxLanes, plan.spec.Lanes)
	}
	t := &Trainer{eng: eng, plan: plan, maxRows: maxRows, maxLanes: maxLanes}
	t.w = t.mem.Float32(plan.size)
	t.slots = make([][][]float32, len(plan.nets))
	for i, net := range plan.nets {
		if net.training.ema > 0 && t.ema == nil {
			t.ema = t.mem.Float32(plan.size)
		}
		for range net.opt.slots() {
			t.slots[i] = append(t.slots[i], t.mem.Float32(net.end-net.begin))
		}
		t.tensor.slots = make([][]float32, max(len(t.tensor.slots), len(t.slots[i])))
	}
	t.buffers = t.mem.Float32(plan.bufferSize)
	t.updates = make([]int32, 1)
	t.exponents = make([]int32, len(plan.params))
	for i := range t.exponents {
		t.exponents[i] = lowestExponent
	}
	t.allocateWatches()
	t.allocateGradient()
	t.allocate()
	t.layout = plan.newLayout()
	t.stats = make([]int32, plan.spec.Lanes*t.layout.words)
	t.brief = t.allocateBrief()
	t.tallies = make([]float64, plan.spec.Lanes*t.layout.tally)
	t.eval = make([]float64, plan.spec.Lanes*t.layout.tally)
	t.evalOut = make([]int32, plan.spec.Lanes*2*t.layout.tally)
	t.total = make([]float64, t.layout.tally)
	t.metrics = make([]float64, len(plan.metrics)+len(plan.recipe.Numbers))
	if plan.ranks() >= 0 {
		t.ranking.lanes = make([][]uint64, plan.spec.Lanes)
	}
	if plan.local.steps > 0 {
		t.replicas = newReplicas(t)
	}
	return t, nil
}

func (t *Trainer) allocateGradient() {
	p := t.plan
	t.floats = t.mem.Float32(p.size)
	if p.spec.Exact {
		t.ints = t.mem.Int32(p.size)
	}
	t.maxima = t.mem.Float32(len(p.params) * t.maxLanes)
	t.grads = make([]tensor.Grad, len(p.params))
	for i, prm := range p.params {
		if p.spec.Exact {
			t.grads[i].Int = t.ints[prm.offset:][:prm.Size()]
		} else {
			t.grads[i].Float = t.floats[prm.offset:][:prm.Size()]
		}
	}
	sums := t.allocateNarrow()
	for from := 0; from < p.trained; from += bucketSize {
		to := min(from+bucketSize, p.trained)
		b := Bucket{}
		if sums != nil {
			b.Int = sums.bucket(from, to)
		} else if p.spec.Exact {
			b.Int = t.ints[from:to]
		} else {
			b.Float = t.floats[from:to]
		}
		t.buckets = append(t.buckets, b)
		t.ends = append(t.ends, to)
	}
}

// Plan returns the plan that the trainer was made for.
func (t *Trainer) Plan() *Plan { return t.plan }

// Buckets returns the parts of the gradient, in the order in which Gradient completes
// them. The slices stay the same for the life of the trainer.
func (t *Trainer) Buckets() []Bucket { return t.buckets }

// ShareWith sets the function that sums words over all ranks in the middle of a step,
// which batch_norm needs, and in EvalResult, which roc_auc needs. Every rank calls it equally
// often in a step, in the same order relative to the ready calls of Gradient. A trainer that
// computes all lanes needs none.
func (t *Trainer) ShareWith(sum func(words []int32) error) { t.share = sum }

// WatchBackward sets a function that Gradient calls when a backward pass begins, with true, and
// when it has ended. What Gradient does otherwise is the forward pass and the loss.
func (t *Trainer) WatchBackward(watch func(running bool)) { t.watch = watch }

// Stats returns the words of this attempt. Those of the local lanes are filled in, all
// others are 0. Commit needs their sum over the ranks, in the same slice.
func (t *Trainer) Stats() []int32 {
	if t.brief != nil {
		return t.brief.words
	}
	return t.stats
}

// Gradient computes the gradient of the sum of the loss over the records of b, lane by
// lane. It calls ready(i) when bucket i is final, in order, on this goroutine; ready may
// be nil. The replicated state does not change, so Gradient can be repeated or its result
// discarded.
//
// If the batch has more rows than the trainer was made for, some lanes are computed after
// the others. That changes no bit, because sums over rows are computed lane by lane
// anyway.
func (t *Trainer) Gradient(b *Batch, ready func(bucket int)) error {
	if err := t.check(b); err != nil {
		return err
	}
	t.cursor = [2]int{b.Epoch, b.Step}
	t.clearGradient()
	if t.narrow != nil {
		t.narrow.draw(t.plan.spec.Seed, b)
	}
	clear(t.tallies)
	clear(t.stats)
	t.ranking.clear()
	t.step.begin()
	for from, to := 0, 0; from < len(b.Lanes); from = to {
		if to = t.turn(b, from); to < len(b.Lanes) && len(t.shared) > 0 {
			return fmt.Errorf("nn: batch_norm over the batch needs all %d rows at once, but the trainer was made for %d", b.Len(), t.maxRows)
		}
		t.cut(b, from, to)
		if to == len(b.Lanes) {
			t.step.ready = ready
		}
		if err := t.step.run(t.tallies, true); err != nil {
			return err
		}
	}
	t.step.finish(ready)
	t.writeStats(b)
	return nil
}

// clearGradient zeroes the sums and sets the scale of every parameter.
func (t *Trainer) clearGradient() {
	clear(t.maxima)
	if t.plan.spec.Exact {
		t.eng.ClearInt(t.ints)
	} else {
		t.eng.Fill(t.floats, 0)
	}
	for i := range t.grads {
		if t.plan.spec.Exact {
			t.grads[i].Scale = float32(math.Ldexp(1, t.plan.shift(i)-int(t.exponents[i])))
			if t.narrow != nil {
				t.grads[i].Scale *= 1 << tensor.RoundingBits
			}
		}
	}
}

// activation returns value v of the batch for the given number of records.
func (t *Trainer) activation(v, rows int) []float32 {
	val := &t.plan.values[v]
	return t.acts[val.root][:rows*val.size]
}

// gradient returns the gradient with respect to value v, or nil if there is none.
func (t *Trainer) gradient(v, rows int) []float32 {
	val := &t.plan.values[v]
	d := t.dacts[val.root]
	if d == nil {
		return nil
	}
	return d[:rows*val.size]
}

// addInputs adds the gradients that a layer could not write in place.
func (t *Trainer) addInputs(n *planNode, u *nodeMemory, rows int) {
	for j := range u.dx {
		if d := &u.dx[j]; d.sum != nil {
			k := rows * t.plan.values[n.in[j]].size
			t.eng.Add(d.sum[:k], d.sum[:k], d.buf[:k])
		}
	}
}
