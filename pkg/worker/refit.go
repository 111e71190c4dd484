package worker

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A job with data.refit trains twice. The second training starts anew, on all records, and takes as many steps
// as the first took. Its steps count on in the last epoch, so cursors and global steps rise as in any job:
//
//	epoch 0 … epoch k, steps 0 to n | evaluation | conclusion, Init | epoch k, steps n to n+RefitSteps | over
//	                                endEpoch     startRefit                                            endRefit
//
// endEpoch and startRefit change the state but not the cursor. Each counts as an attempt, and no checkpoint
// is saved until the next step: coordinators tell checkpoints apart by their cursors.

// refitData is the data of a refit: the records of all splits.
type refitData struct {
	steps int // of one pass
	// open and batch are task.train and task.batch for the passes over these records.
	open  func(ctx context.Context, lanes []int, pass, step int) batches
	batch func(lanes []int, pass, step int) (*nn.Batch, error)
	// setLength is nn.Trainer.SetLength.
	setLength func(l learner, steps int)
}

// refitSteps returns the length of the refit once the epochs have ended; otherwise 0.
func (r *replica) refitSteps() int {
	if len(r.history) == 0 {
		return 0
	}
	return r.history[len(r.history)-1].RefitSteps
}

// refitDue reports whether the epochs have ended, and the refit has not begun.
func (r *replica) refitDue() bool { return r.refitSteps() > 0 && r.conclusion == nil }

// refitStep returns the number of steps of the refit before a position in it.
func (r *replica) refitStep(at position, s span) int {
	return at.Epoch*s.StepsPerEpoch + at.Step - r.history[len(r.history)-1].GlobalStep
}

// beforeRefit reports whether the replica is between the last step of its epochs and the first of the refit.
func (r *replica) beforeRefit(s span) bool {
	return r.refitSteps() > 0 && !s.over(r.at) && r.refitStep(r.at, s) == 0
}

// span returns the length of the job, with the refit once that is known.
func (r *replica) span(s span) span {
	if n := r.refitSteps(); n > 0 {
		s.Steps, s.Refits = r.history[len(r.history)-1].GlobalStep+n, true
	}
	return s
}

func (g *generation) span() span { return g.replica.span(g.task.span) }

// startRefit concludes the first training, and returns the learner to its initial state.
func (g *generation) startRefit(ctx context.Context) error {
	c, err := g.conclude(ctx)
	if err != nil {
		return err
	}
	g.replica.startRefit(c)
	return nil
}

// openBatches returns the training batches of some lanes from the replica's position on.
func (g *generation) openBatches(ctx context.Context, lanes []int) (batches, error) {
	at, data := g.replica.at, g.task.refit
	if g.replica.refitSteps() == 0 {
		return g.task.train(ctx, lanes, at)
	}
	step := g.replica.refitStep(at, g.task.span)
	return &refitBatches{data.open(ctx, lanes, step/data.steps, step%data.steps), at}, nil
}

// batchAt returns one training batch, which is valid until the next call.
func (g *generation) batchAt(lanes []int, at position) (*nn.Batch, error) {
	if g.replica.refitSteps() == 0 {
		return g.task.batch(lanes, at)
	}
	step, data := g.replica.refitStep(at, g.task.span), g.task.refit
	b, err := data.batch(lanes, step/data.steps, step%data.steps)
	if err == nil {
		b.Epoch, b.Step = at.Epoch, at.Step
	}
	return b, err
}

// stepsOfUpdate returns the number of steps in the next update.
func (g *generation) stepsOfUpdate() int {
	r, t := g.replica, g.task
	if n := r.refitSteps(); n > 0 { // a learner has no room for rounds that are longer than an epoch
		return trainloop.Steps(r.refitStep(r.at, t.span), n, min(t.localSteps, t.span.StepsPerEpoch))
	}
	return trainloop.Steps(r.at.Step, t.span.stepsIn(r.at.Epoch), t.localSteps)
}

// refitBatches gives the batches of a refit their positions in the job.
type refitBatches struct {
	batches
	at position
}

func (r *refitBatches) Next(ctx context.Context) (*nn.Batch, error) {
	b, err := r.batches.Next(ctx)
	if err == nil {
		b.Epoch, b.Step = r.at.Epoch, r.at.Step
		r.at.Step++
	}
	return b, err
}

// refitData returns the split as the data of a refit, or nil if there is none.
func (s *split) refitData() *refitData {
	if s == nil {
		return nil
	}
	return &refitData{
		steps: s.Dealer.StepsPerEpoch(),
		open: func(ctx context.Context, lanes []int, pass, step int) batches {
			return s.set.Loader(ctx, s.Dealer, lanes, pass, step, prefetch)
		},
		batch:     s.set.BatchReader(s.Dealer).Read,
		setLength: func(l learner, steps int) { l.(*nn.Trainer).SetLength(steps) },
	}
}
