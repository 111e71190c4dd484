package bench

import (
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// work measures what one of many workers computes in a step, without the others. The step is a sequence of laps:
//
//	| local steps | After | Meanwhile | After | After | … | settle | After | After | … | update |
//	              '-- an exchange ----'-- buckets --------'        '-- gathers --------'
type work struct {
	workers, lanes, localSteps int // of the job
	loop                       *trainloop.Loop
	batch                      *nn.Batch // the records of this worker
	// ids is what the other workers add to the first exchange of a step, if the gradient is sparse.
	ids      []int32
	recorder *cores.Recorder

	steady repeated // all steps but the first ones
	// Those of the last step, without their times. Only Muon has gathers.
	operations, gathers []ringOperation
	rows                float64         // of a sparse gradient, over those that this worker uses
	packed              [][]float64     // by bucket, as in ringOperation
	first               []time.Duration // the steps that begin with a probe, or map memory
}

// packedSteps is the last of the steady steps whose gradient is packed. Later gradients
// vanish, because the network learns the one batch by heart.
const packedSteps = 2

// measure takes the first steps, and then some more.
func (w *work) measure(runs int) (err error) {
	for run := 0; run < 3+runs && err == nil; run++ {
		err = w.step()
	}
	return err
}

// step takes a step, or a round of local ones, and notes its operations.
func (w *work) step() error {
	first := w.first == nil || w.loop.Probing()
	if first {
		w.first = append(w.first, 0)
	}
	for {
		w.loop.Learner.ShareWith(nil)
		w.operations, w.gathers = nil, nil
		w.recorder.Begin()
		o, err := w.loop.Attempt(1, false)
		attempt := cores.Trace{Threads: w.steady.fastest.Threads, Ops: w.recorder.End()}
		switch {
		case err != nil:
			return err
		case first:
			w.first[len(w.first)-1] += w.computing(attempt.Laps())
		case !o.Repeat:
			w.steady.add(attempt.Ops)
		}
		if !o.Repeat {
			return nil
		}
	}
}

// computing returns the time of a step's laps. With local steps each lane has taken one step, which stands for all of the round.
func (w *work) computing(laps []time.Duration) time.Duration {
	all := laps[0] * time.Duration(max(w.localSteps, 1))
	for _, lap := range laps[1:] {
		all += lap
	}
	return all
}

// sum computes the gradient, and notes the all-reduces instead of running them.
func (w *work) sum(l trainloop.Learner, b *nn.Batch) error {
	w.recorder.Lap()
	note := func(numbers int, wait bool) {
		w.operations = append(w.operations, ringOperation{Numbers: numbers, Wait: wait})
		w.recorder.Lap()
	}
	l.ShareWith(func(words []int32) error {
		if len(w.operations) == 0 && w.ids != nil {
			w.recorder.Without(func() { w.addIDs(words) })
		}
		note(len(words), true)
		l.CatchUp()
		w.recorder.Lap()
		return nil
	})
	buckets := l.Buckets()
	var noted []int // the operation of each bucket
	err := l.Gradient(b, func(i int) {
		noted = append(noted, len(w.operations))
		note(len(buckets[i].Int)+len(buckets[i].Float), false)
	})
	note(len(l.Stats()), true)

	if len(w.steady.seconds) < packedSteps {
		w.packed = make([][]float64, len(noted))
		w.recorder.Without(func() {
			for i := range noted {
				if buckets[i].Bits > 0 && w.workers > 1 {
					w.packed[i] = w.pack(buckets[i])
				}
			}
		})
	}
	for i, at := range noted {
		w.operations[at].Packed = w.packed[i]
	}
	return err
}

// addIDs adds the ids of the other workers to those of this one.
func (w *work) addIDs(words []int32) {
	distinct := func() float64 { return float64(len(slices.Compact(slices.Sorted(slices.Values(words))))) }
	own := distinct()
	for i, id := range w.ids {
		words[i] += id
	}
	w.rows = distinct() / own
}

// pack returns ringOperation.Packed for a bucket. The gradients of the other workers count as independent and alike, so
// a sum of k is √k times as large. The exponents of a trainer take ten steps to give the mean block the width that
// package nn aims at, so all sums are counted with that.
func (w *work) pack(b nn.Bucket) (sizes []float64) {
	n, rows := float64(w.workers), 1.0
	if b.Sparse {
		rows = max(w.rows, 1)
	}
	bytes, widths, blocks := float64(len(bitpack.Append(nil, b.Int))), 0, 0
	for block := range slices.Chunk(b.Int, bitpack.Block) {
		width := bitpack.Width(block)
		widths, blocks = widths+width, blocks+min(width, 1)
	}
	var missing float64 // bits, over the blocks
	for k := 1.0; k <= n; k++ {
		aim := float64(min(b.Bits, 14)) - 0.5 + float64(math.Log2(float64(w.lanes)*k/n)/2)
		missing = float64(aim*float64(blocks)) - float64(widths)
		sizes = append(sizes, max(bytes+float64(missing*bitpack.Block/8), 0)*math.Pow(rows, math.Log(k)/math.Log(n)))
	}

	rounded, settled := make([]int32, len(b.Int)), math.Exp2(missing/float64(max(blocks, 1)))
	for i, x := range b.Int {
		rounded[i] = int32(max(-1<<30, min(math.Round(float64(x)*settled), 1<<30)))
	}
	bitpack.Round(rounded, b.Bits)
	return append(sizes, rows*float64(len(bitpack.Append(nil, rounded))))
}

// predict returns the step with some laps, in the fastest of the ways that real workers try. trying is the time that they lose in those trials.
func (w *work) predict(net ringModel, laps []time.Duration) (best predictedStep, trying time.Duration, err error) {
	operations := slices.Clone(w.operations)
	next := func() time.Duration {
		lap := laps[0]
		laps = laps[1:]
		return lap
	}
	operations[0].After = next() * time.Duration(max(w.localSteps, 1))
	for i := range operations {
		operations[i].After += next()
		if operations[i].Wait && i < len(operations)-1 { // an exchange
			operations[i].Meanwhile = next()
		}
	}
	update, err := w.update(net, laps)
	if err != nil {
		return best, 0, err
	}

	const trialSteps, hopeless = 4, 1.25 // as in package overlap
	var tried []time.Duration
	for _, g := range overlap.Groupings(w.loop.Learner) {
		s, err := net.Predict(grouped(operations, g), 0)
		if err != nil {
			return s, 0, err
		}
		if tried == nil || s.Time < best.Time {
			best = s
		}
		tried = append(tried, s.Time)
		if s.Waiting.Seconds() > hopeless*best.Waiting.Seconds() && w.localSteps == 0 {
			break
		}
	}
	for _, took := range tried {
		trying += trialSteps * (took - best.Time)
	}
	return predictedStep{best.Time + update.Time, best.Ring + update.Ring, best.Waiting + update.Waiting, best.Sent + update.Sent, best.Messages + update.Messages}, trying, nil
}

// update predicts the laps after the all-reduce. Muon's updates are gathered in stages or at once, or else every worker computes all.
func (w *work) update(net ringModel, laps []time.Duration) (best predictedStep, err error) {
	rest := laps[len(laps)-1]
	if len(w.gathers) == 0 {
		return predictedStep{Time: rest}, nil
	}
	rest += laps[0]
	stages, atOnce := slices.Clone(w.gathers), ringOperation{Gather: true}
	for i := range stages {
		stages[i].After = laps[1+i]
		atOnce.After += stages[i].After
		atOnce.Numbers += stages[i].Numbers
	}
	best.Time = rest + atOnce.After*time.Duration(w.workers)
	for _, way := range [][]ringOperation{{atOnce}, stages} {
		s, err := net.Predict(way, rest)
		if err != nil {
			return s, err
		}
		if s.Time < best.Time {
			best = s
		}
	}
	return best, nil
}

// grouped returns the operations of a step in which the last part of each group sums the numbers
// of the whole group. Its packed parts come first, and the others then travel with them.
func grouped(operations []ringOperation, g overlap.Grouping) []ringOperation {
	operations = slices.Clone(operations)
	part, held := 0, ringOperation{}
	for i := range operations {
		o := &operations[i]
		if o.Wait && i < len(operations)-1 {
			continue // an exchange within the step
		}
		held.Numbers += o.Numbers
		if held.Packed == nil && o.Packed != nil {
			held.Packed = make([]float64, len(o.Packed))
		}
		for k := range held.Packed {
			if o.Packed != nil {
				held.Packed[k] += o.Packed[k]
			} else {
				held.Packed[k] += float64(4 * o.Numbers)
			}
		}
		o.Numbers, o.Packed = 0, nil
		if g[part] {
			o.Numbers, o.Packed = held.Numbers, held.Packed
			held = ringOperation{}
		}
		part++
	}
	return operations
}
