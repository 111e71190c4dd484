package bench

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// work measures what one of many workers computes in a step, without the others.
type work struct {
	records    int // of all workers
	lanes      int // of all workers
	localSteps int
	loop       *trainloop.Loop
	batch      *nn.Batch            // the records of this worker
	clock      func() time.Duration // of one thread, that of the processor: other programs do not count
	began      time.Duration        // when the current computing began
	operations []ringOperation
}

// prepare makes the trainer of rank 0 and the records of its lanes.
func (w *work) prepare(eng *tensor.Engine, n network, exact bool, lanes, workers int) error {
	own := len(shard.AssignLanes(lanes, workers, nil)[0])
	rows := 0
	for lane := range own { // record p of a step belongs to lane p mod lanes
		rows += (w.records - lane + lanes - 1) / lanes
	}
	n.batch, w.lanes = rows, lanes
	w.batch = randomBatch(n.in, rows, own)
	t, _, err := newTrainer(eng, n, exact, lanes, own)
	if err != nil {
		return err
	}
	w.loop = newLoop(t, w.batch)
	w.loop.Measure(w.sum)
	return nil
}

// step is a measured step.
type step struct {
	operations []ringOperation
	update     time.Duration
	all        time.Duration // without waiting
}

// measure returns the operations of the fastest step, which other programs disturbed least, and
// how long its update takes.
func (w *work) measure(runs int) ([]ringOperation, time.Duration, error) {
	const warmUp = 3 // exponents settle, and memory is mapped
	var steps []step
	for run := range warmUp + runs {
		s, err := w.step()
		if err != nil {
			return nil, 0, err
		}
		if run >= warmUp {
			steps = append(steps, s)
		}
	}
	s := slices.MinFunc(steps, func(a, b step) int { return cmp.Compare(a.all, b.all) })
	return s.operations, s.update, nil
}

// predict returns the step with the fastest of the groupings that real workers try.
func (w *work) predict(net ringModel, operations []ringOperation, update time.Duration) (best predictedStep, err error) {
	for i, g := range overlap.Groupings(w.loop.Learner) {
		s, err := net.Predict(grouped(operations, g), update)
		if err != nil {
			return s, err
		}
		if i == 0 || s.Time < best.Time {
			best = s
		}
	}
	return best, nil
}

// grouped returns the operations of a step in which the last part of each group sums the numbers
// of the whole group.
func grouped(operations []ringOperation, g overlap.Grouping) []ringOperation {
	operations = slices.Clone(operations)
	part, held := 0, 0
	for i := range operations {
		o := &operations[i]
		if o.Wait && i < len(operations)-1 {
			continue // an exchange within the step
		}
		if held, o.Numbers = held+o.Numbers, 0; g[part] {
			held, o.Numbers = 0, held
		}
		part++
	}
	return operations
}

// step takes a step, or a round of local ones, and notes its operations.
func (w *work) step() (s step, err error) {
	for o := (nn.Outcome{Repeat: true}); o.Repeat; {
		w.begin()
		if o, err = w.loop.Attempt(1, false); err != nil {
			return s, err
		}
	}
	s.operations, s.update = w.operations, w.clock()-w.began
	s.all = s.update
	for _, o := range s.operations {
		s.all += o.After + o.Meanwhile
	}
	return s, nil
}

// begin starts the measurement of an attempt.
func (w *work) begin() {
	w.loop.Learner.ShareWith(nil)
	w.operations, w.began = nil, w.clock()
}

// sum computes the gradient, and notes the all-reduces instead of running them.
func (w *work) sum(l trainloop.Learner, b *nn.Batch) error {
	if w.localSteps > 0 { // each lane has taken one step, which stands for all of the round
		w.began -= (w.clock() - w.began) * time.Duration(w.localSteps-1)
	}
	buckets := l.Buckets()
	l.ShareWith(func(words []int32) error {
		w.note(len(words), true)
		l.CatchUp()
		w.operations[len(w.operations)-1].Meanwhile = w.clock() - w.began
		w.began = w.clock()
		return nil
	})
	err := l.Gradient(b, func(i int) {
		numbers := float64(len(buckets[i].Int) + len(buckets[i].Float))
		w.note(int(math.Ceil(numbers*cost.Bits(cmp.Or(buckets[i].Bits, 32), w.lanes)/32)), false)
	})
	w.note(len(l.Stats()), true)
	return err
}

// note ends a stretch of computing with an operation.
func (w *work) note(numbers int, wait bool) {
	w.operations = append(w.operations, ringOperation{After: w.clock() - w.began, Numbers: numbers, Wait: wait})
	w.began = w.clock()
}
