package worker

import (
	"context"
	"errors"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// train runs training steps until the job is complete. If softStop is cancelled, train returns at the next step
// boundary.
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

// trainPhase runs either the remaining regular epochs or the remaining steps of the final retraining (data.refit),
// whichever is current.
func (g *generation) trainPhase(ctx, softStop context.Context) error {
	s, err := g.newStepper(ctx)
	if err != nil {
		return err
	}
	defer s.close()
	if s.fed == nil {
		return g.advance(ctx, softStop, s.step)
	}

	// The client streams the batches, so wait before each step until its batch has been uploaded.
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

// advance alternates between training steps and end-of-epoch evaluations. It returns when the job is complete, when the
// final retraining (data.refit) is due to begin, or when softStop is cancelled.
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

// stepUnlessStopped runs the client's callback if one is due, and then takes a training step unless the callback has
// stopped the job.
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

// afterStep does the periodic work that follows a parameter update, which may span several steps. At some steps it
// checks that all ranks have the same state, and at some it saves a checkpoint. A checkpoint always includes the check,
// so that a corrupt state is never saved.
func (g *generation) afterStep(ctx context.Context, steps int) error {
	done := g.span().globalStep(g.replica.at)
	due := func(every int) bool { return every > 0 && done/every > (done-steps)/every }
	save := due(g.task.checkpointEvery)
	if save && g.replica.at.Step == g.span().stepsIn(g.replica.at.Epoch) {
		// If the checkpoint is due exactly at the end of the epoch, leave it to endEpoch, which saves after the
		// evaluation.
		save = done%g.task.checkpointEvery != 0
	}
	switch {
	case save:
		return g.checkpoint(ctx)
	case due(g.task.digestEvery):
		return g.compareReplicas(ctx)
	}
	return nil
}
