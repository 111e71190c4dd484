package bench

import (
	"cmp"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench/costmodel"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// work measures what one of many workers computes in a step, without the others.
type work struct {
	records    int // of all workers
	localSteps int
	trainer    *nn.Trainer
	batch      *nn.Batch            // the records of this worker
	clock      func() time.Duration // of one thread, that of the processor: other programs do not count
	began      time.Duration        // when the current computing began
	operations []costmodel.Operation
}

// prepare makes the trainer of rank 0 and the records of its lanes.
func (w *work) prepare(eng *tensor.Engine, n network, exact bool, lanes, workers int) (err error) {
	own := len(shard.AssignLanes(lanes, workers, nil)[0])
	rows := 0
	for lane := range own { // record p of a step belongs to lane p mod lanes
		rows += (w.records - lane + lanes - 1) / lanes
	}
	n.batch = rows
	w.batch = randomBatch(n.in, rows, own)
	w.trainer, _, err = newTrainer(eng, n, exact, lanes, own)
	return err
}

// step is a measured step.
type step struct {
	operations []costmodel.Operation
	update     time.Duration
	all        time.Duration // without waiting
}

// measure returns the operations of the fastest step, which other programs disturbed least, and
// how long its update takes.
func (w *work) measure(runs int) ([]costmodel.Operation, time.Duration, error) {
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

// learner is a trainer or one of its replicas.
type learner interface {
	overlap.Learner
	Commit() (nn.Outcome, error)
}

// learnerOf returns the replicas of a trainer with local steps, and otherwise the trainer.
func learnerOf(t *nn.Trainer) learner {
	if r := t.Replicas(); r != nil {
		return r
	}
	return t
}

// predict returns the step with the fastest of the groupings that real workers try.
func (w *work) predict(net costmodel.Network, operations []costmodel.Operation, update time.Duration) (best costmodel.Step, err error) {
	for i, g := range overlap.Groupings(learnerOf(w.trainer)) {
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
func grouped(operations []costmodel.Operation, g overlap.Grouping) []costmodel.Operation {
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
	w.operations, w.began = nil, w.clock()
	l := learnerOf(w.trainer)
	if r := w.trainer.Replicas(); r != nil {
		if err := w.round(r); err != nil {
			return s, err
		}
	}
	buckets := l.Buckets()
	l.ShareWith(func(words []int32) error {
		w.note(len(words), true)
		l.CatchUp()
		w.operations[len(w.operations)-1].Meanwhile = w.clock() - w.began
		w.began = w.clock()
		return nil
	})
	if err := l.Gradient(w.batch, func(i int) { w.note(len(buckets[i].Int)+len(buckets[i].Float), false) }); err != nil {
		return s, err
	}
	w.note(len(l.Stats()), true)
	if _, err := l.Commit(); err != nil {
		return s, err
	}
	s.operations, s.update = w.operations, w.clock()-w.began
	s.all = s.update
	for _, o := range s.operations {
		s.all += o.After + o.Meanwhile
	}
	return s, nil
}

// note ends a stretch of computing with an operation.
func (w *work) note(numbers int, wait bool) {
	w.operations = append(w.operations, costmodel.Operation{After: w.clock() - w.began, Numbers: numbers, Wait: wait})
	w.began = w.clock()
}

// round lets each lane take one step by itself, and counts it as often as a round has steps.
func (w *work) round(r *nn.Replicas) error {
	r.ShareWith(nil)
	if err := takeAlone(r, w.batch, 1); err != nil {
		return err
	}
	once := w.clock() - w.began
	w.began -= once * time.Duration(w.localSteps-1)
	return nil
}

// rowsOf returns lane i of a batch as a batch of its own.
func rowsOf(b *nn.Batch, i, lane int) *nn.Batch {
	from, to, all := b.Rows[i], b.Rows[i+1], b.Len()
	cut := func(c nn.Column) []nn.Column {
		return []nn.Column{{F32: c.F32[from*len(c.F32)/all : to*len(c.F32)/all], I32: c.I32[from*len(c.I32)/all : to*len(c.I32)/all]}}
	}
	return &nn.Batch{Rows: []int{0, to - from}, Lanes: []int{lane}, Inputs: cut(b.Inputs[0]), Targets: cut(b.Targets[0])}
}
