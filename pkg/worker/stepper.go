package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// stepper drives a [trainloop.Loop] on this worker. It supplies the loop with batches, the all-reduce ring and the
// verifier, and advances the replica's position after each update.
//
// With local steps, the position advances by a whole round at a time. An interrupted round is repeated from its
// beginning, so the replica always holds the state from the start of a round.
type stepper struct {
	*generation
	ctx    context.Context
	loop   *trainloop.Loop
	rounds bool // true if the job uses local steps, which run in rounds of several steps between all-reduces
	// sources holds the data loaders. There is normally just one, but with local steps each lane (slice of the global
	// batch) has its own.
	sources []batches
	// fed is the data loader if the client streams the batches, and nil otherwise.
	fed      *fedLoader
	pipeline *overlap.Pipeline // overlaps the all-reduce with the backward pass; nil on a worker that trains alone

	// These fields describe the parameter update that is in progress.
	//
	// batch is the current step's batch, which is kept so that the step can be repeated. It is nil if the job uses
	// local steps.
	batch   *nn.Batch
	records int
}

func (g *generation) newStepper(ctx context.Context) (*stepper, error) {
	s := &stepper{generation: g, ctx: ctx, rounds: g.task.localSteps > 0}
	var lanes replicas
	afterBackward := timeline.Forward
	if s.rounds {
		// With local steps, each backward pass is followed by a local parameter update.
		lanes, afterBackward = g.task.replicas(g.replica.learner), timeline.Update
	}
	s.loop = trainloop.New(g.replica.learner, lanes, trainloop.Source{Lanes: g.lanes(), Read: s.read})
	s.loop.Neighbors = [2]trainloop.Source{s.neighbor(1), s.neighbor(2)}
	if g.task.refit != nil {
		g.task.refit.setLength(g.replica.learner, g.replica.refitSteps())
	}
	if err := s.open(); err != nil {
		s.close()
		return nil, dataError(err)
	}
	g.replica.learner.WatchBackward(func(running bool) {
		if running {
			g.enter(timeline.Backward)
		} else {
			g.enter(afterBackward)
		}
	})
	if len(g.members) > 1 {
		s.pipeline = overlap.New(ctx, g.ring, s.loop.Learner, g.times, func(err error) error { return broken(g.members, err) })
		s.pipeline.AllowStages()
	}
	s.loop.Join(s.pipeline, g.verifierIn(ctx), g.times)
	return s, nil
}

// open opens the data loaders at the replica's current step.
func (s *stepper) open() error {
	add := func(source batches, err error) error {
		if err == nil {
			s.sources = append(s.sources, source)
		}
		return err
	}
	if s.task.feed != nil {
		loader, err := s.task.feed.open(s.ctx, s.lanes(), s.span().globalStep(s.replica.at))
		s.fed = loader
		return add(loader, err)
	}
	if !s.rounds {
		return add(s.openTraining(s.ctx))
	}
	for _, lane := range s.loop.Lanes {
		if err := add(s.openBatches(s.ctx, []int{lane})); err != nil {
			return err
		}
	}
	return nil
}

func (s *stepper) close() {
	s.pipeline.Close()
	for _, source := range s.sources {
		source.Close()
	}
}

// step trains one step, or one round of local steps. It then compares the ranks' states or saves a checkpoint if either
// is due.
func (s *stepper) step() (err error) {
	r := s.replica
	if r.at.Step == 0 && r.at.Attempt == 0 {
		s.epochBegan = time.Now()
	}
	if !s.rounds {
		if s.batch, err = s.next(s.sources[0], r.at); err != nil {
			return err
		}
	}
	steps := s.stepsOfUpdate()
	outcome, err := s.update(steps)
	if err != nil {
		return err
	}
	s.times.Stepped(steps, s.records)
	s.tcp.stepped(s.task.job, s.times)
	s.tuning.stepped(s.times, len(s.members), s.pipeline.Settled())
	// The parameters have been updated, so advance the position by all steps of this update.
	done := r.at
	r.commit()
	if s.fed != nil {
		r.batches.Add(s.fed.digest)
	}
	r.repeats += outcome.LocalRepeats
	for r.at.Step += steps - 1; done.Step < r.at.Step; done.Step++ {
		if err := s.audit.committed(s.task.job, s.assignment.Generation, done); err != nil {
			return &localError{err: err}
		}
	}
	s.reporter.step(r.at, &outcome)
	return s.afterStep(s.ctx, steps)
}

// update computes and applies one parameter update. A NaN or infinite result ends the job. Because a faulty machine may
// have caused such a result, update first repeats the step with a second rank verifying it.
func (s *stepper) update(steps int) (nn.Outcome, error) {
	verified := s.verifies(steps)
	outcome, err := s.attempts(steps, verified)
	if !errors.Is(err, nn.ErrNotFinite) || s.rounds || verified || s.task.verify == 0 {
		return outcome, err
	}
	if _, err = s.attempts(steps, true); err == nil {
		s.replica.held = false // Discard the training state, because the faulty first attempt may have corrupted it.
		err = fmt.Errorf("silent data corruption: the step at %s first gave NaN or infinity, and then a finite result when it was "+
			"repeated. One of these machines sometimes computes wrong results: %s. Resume the job from its checkpoint. To find the "+
			"faulty machine, submit the job with %s", s.replica.at, names(s.members), remedy.Set("workers.verify", 1))
	}
	return outcome, err
}

// attempts repeats a parameter update until the trainer commits it, for example after an integer gradient has
// overflowed. Each repetition changes the scale of the integer gradients. The scale is part of the training state, so
// the repetitions are counted in position.Attempt.
func (s *stepper) attempts(steps int, verified bool) (nn.Outcome, error) {
	passes := steps * len(s.sources)
	if verified {
		passes *= 2
	}
	for {
		s.records = 0
		s.reporter.beginStep(passes)
		outcome, err := s.loop.Attempt(steps, verified)
		if err != nil {
			return outcome, s.withSuspects(err)
		}
		if len(s.members) > 1 {
			s.reportThroughput()
		}
		if !outcome.Repeat {
			return outcome, nil
		}
		s.replica.overflow(outcome.Probe)
	}
}

// next returns the next batch from the given loader, and checks that it belongs to the given training position.
func (s *stepper) next(source batches, at position) (*nn.Batch, error) {
	if s.ctx.Err() != nil {
		return nil, context.Cause(s.ctx)
	}
	s.times.Step(int64(s.span().globalStep(at)) + 1)
	s.times.Enter(timeline.Data)
	if s.balancer != nil {
		if err := s.balancer.before(s.ctx); err != nil {
			return nil, err
		}
	}
	batch, err := source.Next(s.ctx)
	if err != nil {
		return nil, dataError(err)
	}
	if batch.Epoch != at.Epoch || batch.Step != at.Step {
		return nil, fmt.Errorf("the data loader returned the batch at %s instead of the one at %s; this is a bug in lockstep, so please report it", position{Epoch: batch.Epoch, Step: batch.Step}, at)
	}
	return batch, s.checkUnderflow(batch, at)
}

// ahead returns the position of the given step within the current round of local steps.
func (s *stepper) ahead(step int) position {
	return position{Epoch: s.replica.at.Epoch, Step: s.replica.at.Step + step}
}

// read returns this rank's own training batch. It implements the Read function of [trainloop.Source].
func (s *stepper) read(lanes []int, step int) (batch *nn.Batch, err error) {
	batch = s.batch
	if s.rounds {
		if batch, err = s.next(s.sources[slices.Index(s.loop.Lanes, lanes[0])], s.ahead(step)); err != nil {
			return nil, err
		}
	}
	if err := s.audit.computed(s.task.job, s.assignment.Generation, s.replica.at.Attempt, batch); err != nil {
		return nil, &localError{err: err}
	}
	s.times.Enter(timeline.Forward)
	s.records += batch.Len()
	// Exclude an attempt that only estimates the gradient's scale (a probe) from the speed measurement. Most ranks
	// compute nothing in a probe, and would appear to be very fast.
	if !s.loop.Probing() {
		work := s.task.work(batch)
		s.worked += work
		s.times.Work(work)
	}
	return batch, nil
}

// neighbor returns a source for another rank's batches, so that this rank can verify that rank's work. offset is that
// rank's distance from this rank along the ring.
func (s *stepper) neighbor(offset int) trainloop.Source {
	read := func(lanes []int, step int) (batch *nn.Batch, err error) {
		switch {
		case s.fed != nil:
			batch, err = s.fed.readLanes(s.ctx, lanes, s.span().globalStep(s.replica.at))
		case !s.rounds:
			batch, err = s.stepBatch(offset)
		case s.ctx.Err() != nil:
			return nil, context.Cause(s.ctx)
		default:
			batch, err = s.batchAt(lanes, s.ahead(step))
		}
		if err != nil {
			return nil, dataError(err)
		}
		return batch, nil
	}
	return trainloop.Source{Lanes: s.lanesAt(offset), Read: read}
}

// dataError marks an error from reading the training data as local to this worker. The exception is an invalid batch
// from the client, which fails the whole job.
func dataError(err error) error {
	if errors.Is(err, batchfile.ErrUnfit) {
		return err
	}
	return local("cannot read the training data: %w", err)
}
