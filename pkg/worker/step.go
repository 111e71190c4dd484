package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// train trains from the agreed position to the end of the job, or to the next step boundary
// after softStop has ended.
func (g *generation) train(ctx, softStop context.Context) error {
	if g.task.span.over(g.replica.at) {
		return nil
	}
	if g.task.localSteps > 0 {
		r, err := g.newRounds(ctx)
		if err != nil {
			return err
		}
		defer r.Close()
		return g.advance(ctx, softStop, func() error { return r.step(ctx) })
	}
	source, err := g.openTraining(ctx)
	if err != nil {
		return local("training data: %w", err)
	}
	defer source.Close()
	tapped := g.verifier.tap.around(g.replica.learner)
	sum := func(b *nn.Batch) error { return tapped.Gradient(b, ignore) }
	g.replica.learner.ShareWith(nil)
	g.replica.learner.WatchBackward(g.backward)
	if len(g.members) > 1 {
		p := overlap.New(ctx, g.ring, tapped, g.times, func(err error) error { return broken(g.members, err) })
		defer p.Close()
		sum = func(b *nn.Batch) error {
			err := p.Gradient(b)
			if g.worked += g.task.work(b); err == nil {
				g.reportThroughput()
			}
			return err
		}
	}
	return g.advance(ctx, softStop, func() error { return g.step(ctx, source, sum) })
}

// advance takes steps and ends epochs until the job is over or softStop has ended.
func (g *generation) advance(ctx, softStop context.Context, step func() error) (err error) {
	g.epochBegan, g.poller = time.Time{}, newPoller(len(g.members))
	for !g.task.span.over(g.replica.at) {
		if err := g.between(ctx, softStop); err != nil {
			return err
		}
		if g.replica.at.Step < g.task.span.stepsIn(g.replica.at.Epoch) {
			err = step()
			g.poller.steps++
		} else {
			err = g.endEpoch(ctx)
			g.poller.epochEnded = true
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// backward records when a backward pass begins and ends.
func (g *generation) backward(running bool) {
	if running {
		g.enter(timeline.Backward)
	} else {
		g.enter(timeline.Forward)
	}
}

func ignore(int) {}

// step trains one step, and then compares replicas or saves a checkpoint if that is due.
func (g *generation) step(ctx context.Context, source batches, sum func(*nn.Batch) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	r := g.replica
	if r.at.Step == 0 && r.at.Attempt == 0 {
		g.epochBegan = time.Now()
	}
	g.times.Step(int64(g.task.span.globalStep(r.at)) + 1)
	g.times.Enter(timeline.Data)
	if g.balancer != nil {
		if err := g.balancer.before(ctx); err != nil {
			return err
		}
	}
	batch, err := source.Next(ctx)
	if err != nil {
		return local("training data: %w", err)
	}
	if batch.Epoch != r.at.Epoch || batch.Step != r.at.Step {
		return fmt.Errorf("the loader returned epoch %d step %d, want %s", batch.Epoch, batch.Step, r.at)
	}
	if err := g.checkUnderflow(batch, r.at); err != nil {
		return err
	}
	verify := g.verifies(1)
	outcome, err := g.attempts(ctx, batch, sum, verify)
	if errors.Is(err, nn.ErrNotFinite) && !verify && g.task.verify > 0 { // the job may be innocent
		if _, err = g.attempts(ctx, batch, sum, true); err == nil {
			r.held = false // the first result may have left traces
			err = fmt.Errorf("silent data corruption: the result at %s was finite only when it was repeated, so one of %s computes wrongly at times; "+
				"resume the job from its checkpoint, or submit it with workers.verify=1 to find the machine", r.at, names(g.members))
		}
	}
	if err != nil {
		return err
	}
	g.times.Stepped(1, batch.Len())
	attempt := r.at
	r.commit()
	if err := g.audit.committed(g.task.job, g.assignment.Generation, attempt); err != nil {
		return &localError{err: err}
	}
	g.reporter.step(r.at, &outcome)
	return g.afterStep(ctx, 1)
}

// attempts computes the step until its gradients fit their exponents.
func (g *generation) attempts(ctx context.Context, batch *nn.Batch, sum func(*nn.Batch) error, verify bool) (nn.Outcome, error) {
	passes := 1
	if verify {
		sum, passes = g.verifying(ctx, sum), 2
	}
	for {
		g.reporter.beginStep(passes)
		outcome, err := g.attempt(batch, sum)
		if err != nil || !outcome.Repeat {
			return outcome, err
		}
		g.replica.overflow()
	}
}

// verifying returns sum with verification.
func (g *generation) verifying(ctx context.Context, sum func(*nn.Batch) error) func(*nn.Batch) error {
	ended := func(err error) error {
		g.verifier.tap.canonicalize(g.replica.learner.Finite())
		return err
	}
	return func(own *nn.Batch) error {
		return g.verified(ctx, "the gradient", func() error { return ended(sum(own)) }, func(offset int) error {
			batch, err := g.stepBatch(offset)
			if err != nil {
				return local("training data: %w", err)
			}
			return ended(g.verifier.tap.Gradient(batch, ignore))
		})
	}
}

// attempt computes the step once. The replica's state changes only in Commit.
func (g *generation) attempt(batch *nn.Batch, sum func(*nn.Batch) error) (nn.Outcome, error) {
	if err := g.audit.computed(g.task.job, g.assignment.Generation, g.replica.at.Attempt, batch); err != nil {
		return nn.Outcome{}, &localError{err: err}
	}
	g.times.Enter(timeline.Forward)
	if err := sum(batch); err != nil {
		return nn.Outcome{}, err
	}
	g.times.Enter(timeline.Update)
	outcome, err := g.replica.learner.Commit()
	if err != nil {
		return outcome, fmt.Errorf("%s: %w", g.replica.at, err)
	}
	return outcome, nil
}

// afterStep compares the replicas and saves a checkpoint if that became due in the last
// steps. The comparison comes first, so that no corrupt state is saved.
func (g *generation) afterStep(ctx context.Context, steps int) error {
	done := g.task.span.globalStep(g.replica.at)
	due := func(every int) bool { return every > 0 && done/every > (done-steps)/every }
	save := due(g.task.checkpointEvery)
	if save && g.replica.at.Step == g.task.span.stepsIn(g.replica.at.Epoch) {
		save = done%g.task.checkpointEvery != 0 // otherwise endEpoch saves
	}
	switch {
	case save:
		return g.checkpoint(ctx)
	case due(g.task.digestEvery):
		return g.compareReplicas(ctx)
	}
	return nil
}
