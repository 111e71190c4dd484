package worker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/timeline"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// rounds trains a job with local steps. In a round every lane takes some steps by itself,
// one lane of this rank after the other. Only then do the ranks exchange anything, and the
// position moves by all steps of the round at once:
//
//	lane 0   step step … step |
//	lane 1                    | step step … step | buckets and statistics go round the ring, Commit
//
// A round that is interrupted is repeated, so the replica is always that of a round's start.
type rounds struct {
	*generation
	replicas replicas
	sources  []batches         // of each lane of this rank
	pipeline *overlap.Pipeline // nil on a worker that trains alone
}

func (g *generation) newRounds(ctx context.Context) (*rounds, error) {
	r := &rounds{generation: g, replicas: g.task.replicas(g.replica.learner)}
	for _, lane := range g.lanes() {
		source, err := g.task.train(ctx, []int{lane}, g.replica.at)
		if err != nil {
			r.Close()
			return nil, local("training data: %w", err)
		}
		r.sources = append(r.sources, source)
	}
	r.replicas.ShareWith(nil)
	g.replica.learner.WatchBackward(func(running bool) {
		if running {
			g.enter(timeline.Backward)
		} else {
			g.enter(timeline.Update) // of this lane
		}
	})
	if tapped := g.verifier.tap.around(r.replicas); len(g.members) > 1 {
		r.pipeline = overlap.New(ctx, g.ring, tapped, g.times, func(err error) error { return broken(g.members, err) })
	}
	return r, nil
}

// Close ends what newRounds started.
func (r *rounds) Close() {
	for _, s := range r.sources {
		s.Close()
	}
	if r.pipeline != nil {
		r.pipeline.Close()
	}
}

// step trains one round.
func (r *rounds) step(ctx context.Context) error {
	at := r.replica.at
	if at.Step == 0 {
		r.epochBegan = time.Now()
	}
	steps := r.task.span.round(at, r.task.localSteps)
	defer r.replicas.Rewind()
	var records int
	own := func() (err error) {
		records, err = r.compute(ctx, steps)
		return err
	}
	var err error
	if passes := steps * len(r.sources); r.verifies(steps) {
		r.reporter.beginStep(2 * passes)
		err = r.verified(ctx, "the local steps", own, func(offset int) error { return r.recompute(ctx, r.lanesAt(offset), steps) })
	} else {
		r.reporter.beginStep(passes)
		err = own()
	}
	if err != nil {
		return err
	}
	outcome, err := r.replicas.Commit()
	if err != nil {
		return err
	}
	r.times.Stepped(steps, records)
	for i := range steps {
		done := position{Epoch: at.Epoch, Step: at.Step + i, Attempt: at.Attempt}
		if err := r.audit.committed(r.task.job, r.assignment.Generation, done); err != nil {
			return &localError{err: err}
		}
	}
	r.replica.commit()
	r.replica.at.Step += steps - 1
	r.reporter.step(r.replica.at, &outcome)
	return r.afterStep(ctx, steps)
}

// localStep trains one step of one lane, and returns its number of records.
func (r *rounds) localStep(ctx context.Context, source batches, at position) (int, error) {
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	r.times.Step(int64(r.task.span.globalStep(at)) + 1)
	r.times.Enter(timeline.Data)
	batch, err := source.Next(ctx)
	if err != nil {
		return 0, local("training data: %w", err)
	}
	if batch.Epoch != at.Epoch || batch.Step != at.Step {
		return 0, fmt.Errorf("the loader returned epoch %d step %d, want %s", batch.Epoch, batch.Step, at)
	}
	if err := r.audit.computed(r.task.job, r.assignment.Generation, r.replica.at.Attempt, batch); err != nil {
		return 0, &localError{err: err}
	}
	if err := r.checkUnderflow(batch, at); err != nil {
		return 0, err
	}
	r.times.Enter(timeline.Forward)
	r.worked += r.task.work(batch)
	return batch.Len(), r.replicas.Step(batch)
}

// compute trains the lanes of this rank, sums their moves over the ranks, and returns the number of records.
func (r *rounds) compute(ctx context.Context, steps int) (records int, err error) {
	at := r.replica.at
	for _, source := range r.sources {
		for i := range steps {
			n, err := r.localStep(ctx, source, position{Epoch: at.Epoch, Step: at.Step + i})
			if err != nil {
				return 0, err
			}
			records += n
		}
	}
	r.times.Enter(timeline.Update)
	var none nn.Batch
	if r.pipeline == nil {
		return records, r.verifier.tap.Gradient(&none, ignore)
	}
	err = r.pipeline.Gradient(&none)
	if err == nil {
		r.reportThroughput()
	}
	return records, err
}

// recompute trains any lanes for verification, and discards the result.
func (r *rounds) recompute(ctx context.Context, lanes []int, steps int) error {
	r.replicas.Rewind()
	defer r.replicas.Rewind()
	at := r.replica.at
	for _, lane := range lanes {
		for i := range steps {
			batch, err := r.task.batch([]int{lane}, position{Epoch: at.Epoch, Step: at.Step + i})
			if err != nil {
				return local("training data: %w", err)
			}
			if err := cmp.Or(r.replicas.Step(batch), context.Cause(ctx)); err != nil {
				return err
			}
		}
	}
	return r.verifier.tap.Gradient(&nn.Batch{}, ignore)
}

// round returns the number of steps from p, where a round starts, to the next round. An epoch
// has as few rounds of at most maxSteps steps as possible, of nearly equal length.
func (s span) round(p position, maxSteps int) int {
	steps := s.stepsIn(p.Epoch)
	rounds := (steps + maxSteps - 1) / maxSteps
	number := ((p.Step+1)*rounds + steps - 1) / steps
	return steps*number/rounds - p.Step
}
