package worker

import (
	"context"
	"errors"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// train trains from the agreed position to the end of the job, or to the next step boundary
// after softStop has ended.
func (g *generation) train(ctx, softStop context.Context) error {
	for !g.task.span.over(g.replica.at) {
		if g.replica.refitDue() {
			if err := g.startRefit(ctx); err != nil {
				return err
			}
		}
		if err := g.trainPhase(ctx, softStop); err != nil {
			return err
		}
	}
	return nil
}

// trainPhase trains the rest of the epochs, or of the refit.
func (g *generation) trainPhase(ctx, softStop context.Context) error {
	s, err := g.newStepper(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	if s.fed == nil {
		return g.advance(ctx, softStop, s.step)
	}

	gate := &feedGate{generation: g, loader: s.fed}
	return g.advance(ctx, softStop, func() error {
		if err := gate.await(ctx, softStop); err != nil {
			return err
		}

		err := s.step()
		if errors.Is(err, batchfile.ErrEnd) {
			return g.endEpoch(ctx, softStop, false)
		}
		return err
	})
}

// advance takes steps and ends epochs until the job is over, its refit is due, or softStop has ended.
func (g *generation) advance(ctx, softStop context.Context, step func() error) (err error) {
	g.epochBegan, g.poller = time.Time{}, newPoller(len(g.members))
	for !g.task.span.over(g.replica.at) && !g.replica.refitDue() {
		if err := g.between(ctx, softStop); err != nil {
			return err
		}
		if g.replica.at.Step < g.span().stepsIn(g.replica.at.Epoch) {
			err = g.stepUnlessStopped(ctx, softStop, step)
		} else {
			err = g.endEpoch(ctx, softStop, false)
			g.poller.epochEnded = true
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stepUnlessStopped takes a step, after the callback that is due before it.
func (g *generation) stepUnlessStopped(ctx, softStop context.Context, step func() error) error {
	if g.callbackDue() {
		if ended, err := g.callBack(ctx, softStop); ended || err != nil {
			return err
		}
	}

	err := step()
	g.poller.steps++
	return err
}

// afterStep compares the replicas and saves a checkpoint if that became due in the last
// steps. The comparison comes first, so that no corrupt state is saved.
func (g *generation) afterStep(ctx context.Context, steps int) error {
	done := g.span().globalStep(g.replica.at)
	due := func(every int) bool { return every > 0 && done/every > (done-steps)/every }
	save := due(g.task.checkpointEvery)
	if save && g.replica.at.Step == g.span().stepsIn(g.replica.at.Epoch) {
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
