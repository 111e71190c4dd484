package bench

import (
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/cores"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// work measures one worker's computation in a step of a large cluster, without running the other workers. The worker's
// communication divides the step into timed sections, called laps. They become the After and Meanwhile times of each
// ringOperation:
//
//	| local steps | After | Meanwhile | After | After | … | settle | After | After | … | update |
//	              '-- an exchange ----'-- buckets --------'        '-- gathers --------'
//
// An exchange is an all-reduce that the worker must wait for, as in batch normalization. Buckets of gradients are
// all-reduced in the background. The all-gathers distribute Muon's updates.
type work struct {
	workers, lanes, localSteps int // These are the settings of the whole simulated job.
	loop                       *trainloop.Loop
	batch                      *nn.Batch // batch holds this worker's records.
	// ids holds the embedding row ids that the other workers contribute to the step's first all-reduce. It is set only
	// for sparse gradients.
	ids      []int32
	recorder *cores.Recorder

	steady repeated // steady holds the timings of all steps after the warm-up.
	// These are the all-reduces and all-gathers of the latest step, without their timings. Only the Muon optimizer
	// needs all-gathers.
	operations, gathers []ringOperation
	rows                float64     // rows is the number of embedding rows that all workers use, divided by the number that this worker uses.
	packed              [][]float64 // packed holds each bucket's bit-packed sizes, as in ringOperation.Packed.
	// first holds the durations of the warm-up steps, which map memory or first estimate the scale of the gradients.
	first []time.Duration
}

// packedSteps is the number of steps after the warm-up in which the bit-packed size of the gradient is measured. Later
// gradients would be unrealistically small, because the network memorizes the single batch.
const packedSteps = 2

// measure runs the given number of steps, and three more to allow for the warm-up. [work.step] decides which of them
// count as warm-up.
func (w *work) measure(runs int) (err error) {
	for run := 0; run < 3+runs && err == nil; run++ {
		err = w.step()
	}
	return err
}

// step runs and times one step, or one round of local steps, and records its all-reduces.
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

// computing returns the total compute time of a step, given the durations of its sections. With local steps, only one
// local step was measured, so its time is multiplied by the number of steps in a round.
func (w *work) computing(laps []time.Duration) time.Duration {
	all := laps[0] * time.Duration(max(w.localSteps, 1))
	for _, lap := range laps[1:] {
		all += lap
	}
	return all
}

// sum computes the gradient, and records the all-reduces instead of running them.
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
	var noted []int // noted holds the index in w.operations of each bucket's all-reduce.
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

// addIDs emulates the all-reduce of embedding row ids, by adding the other workers' ids to the given vector. It also
// updates w.rows.
func (w *work) addIDs(words []int32) {
	distinct := func() float64 { return float64(len(slices.Compact(slices.Sorted(slices.Values(words))))) }
	own := distinct()
	for i, id := range w.ids {
		words[i] += id
	}
	w.rows = distinct() / own
}

// pack estimates the bit-packed sizes of a gradient bucket during the all-reduce, in the form of ringOperation.Packed.
//
// It assumes that the workers' gradients are independent and identically distributed, so a sum of k gradients is √k
// times as large as one. A trainer needs ten steps to adapt its quantization scales until the average block has the bit
// width that package nn aims for. pack therefore corrects all sizes to that width.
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
	var missing float64 // missing is the difference between the target bit width and the actual one, summed over all blocks.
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

// timed combines the recorded all-reduces with the measured durations of the step's sections.
func (w *work) timed(laps []time.Duration) timedStep {
	next := func() time.Duration {
		lap := laps[0]
		laps = laps[1:]
		return lap
	}
	s := timedStep{Operations: slices.Clone(w.operations), Gathers: slices.Clone(w.gathers), Groupings: overlap.Groupings(w.loop.Learner), Local: w.localSteps > 0}
	s.Operations[0].After = next() * time.Duration(max(w.localSteps, 1))
	for i := range s.Operations {
		o := &s.Operations[i]
		o.After += next()
		if o.Wait && i < len(s.Operations)-1 { // The worker waits for this all-reduce in the middle of the step.
			o.Meanwhile = next()
		}
	}

	if len(s.Gathers) > 0 {
		s.Update = next() // The trainer settles the gradient before Muon begins.
	}
	for i := range s.Gathers {
		s.Gathers[i].After = next()
	}
	s.Update += laps[len(laps)-1]
	return s
}
