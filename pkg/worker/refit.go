package worker

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A job with data.refit trains twice. The second run, called the refit, starts again from the initial weights and uses
// all records, including the held-out ones. It takes as many steps as the first run, but at least one pass over the
// records. Its steps are numbered as a continuation of the last epoch, so that epoch and step numbers only ever
// increase, as in any other job:
//
//	epoch 0 … epoch k, steps 0 to n | evaluation | conclusion, Init | epoch k, steps n to n+RefitSteps | over
//	                                endEpoch     startRefit                                            endRefit
//
// endEpoch and startRefit change the training state without changing the epoch or the step, so each increments
// position.Attempt instead. No checkpoint is saved until the next step, because the coordinators identify checkpoints
// only by epoch and step.

// refitData supplies the batches for a refit, which is the final retraining on the records of all splits (data.refit).
type refitData struct {
	steps int // number of steps in one pass over the records
	// open returns a loader that starts at the given step of the given pass over the records. batch reads the batch of
	// a single step.
	open  func(ctx context.Context, lanes []int, pass, step int) batches
	batch func(lanes []int, pass, step int) (*nn.Batch, error)
	// setLength sets the number of steps in the learning rate schedule. See [nn.Trainer.SetLength].
	setLength func(l learner, steps int)
}

// refitSteps returns the number of steps in the final retraining on all records (data.refit). It returns 0 until the
// regular epochs have ended, and for jobs that do not retrain.
func (r *replica) refitSteps() int {
	if len(r.history) == 0 {
		return 0
	}
	return r.history[len(r.history)-1].RefitSteps
}

// refitDue reports whether the regular epochs have ended and the final retraining on all records (data.refit) has yet
// to begin.
func (r *replica) refitDue() bool { return r.refitSteps() > 0 && r.conclusion == nil }

// refitStep converts a position in the job to a step number within the final retraining (data.refit).
func (r *replica) refitStep(at position, s span) int {
	return at.Epoch*s.StepsPerEpoch + at.Step - r.history[len(r.history)-1].GlobalStep
}

// beforeRefit reports whether the regular epochs have ended and the final retraining (data.refit) has not completed its
// first step yet.
func (r *replica) beforeRefit(s span) bool {
	return r.refitSteps() > 0 && !s.over(r.at) && r.refitStep(r.at, s) == 0
}

// span returns the job's length s, extended by the steps of the final retraining (data.refit) once their number is
// known.
func (r *replica) span(s span) span {
	if n := r.refitSteps(); n > 0 {
		s.Steps, s.Refits = r.history[len(r.history)-1].GlobalStep+n, true
	}
	return s
}

func (g *generation) span() span { return g.replica.span(g.task.span) }

// startRefit runs the final evaluations of the first training run, and then resets the trainer so that it can retrain
// on all records.
func (g *generation) startRefit(ctx context.Context) error {
	c, err := g.conclude(ctx)
	if err != nil {
		return err
	}
	g.replica.startRefit(c)
	return nil
}

// openBatches returns a loader for the training batches of the given lanes (slices of the global batch), starting at
// the current step.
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

// stepsOfUpdate returns the number of steps in the next update. It is 1 unless the job uses local steps.
func (g *generation) stepsOfUpdate() int {
	r, t := g.replica, g.task
	// While retraining on all records, limit a round of local steps to the length of a regular epoch. The trainer's
	// buffers cannot hold a longer round.
	if n := r.refitSteps(); n > 0 {
		return trainloop.Steps(r.refitStep(r.at, t.span), n, min(t.localSteps, t.span.StepsPerEpoch))
	}
	return trainloop.Steps(r.at.Step, t.span.stepsIn(r.at.Epoch), t.localSteps)
}

// refitBatches wraps the batch loader for the final retraining on all records (data.refit). That loader numbers its
// epochs and steps from zero, so refitBatches relabels each batch with its epoch and step in the whole job.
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

// refitData returns the split as the data for the final retraining (data.refit). It returns nil if s is nil.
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
