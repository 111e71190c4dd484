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
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// stepper connects the training loop with a generation: its data, its ring, verification and the position.
// With local steps the position moves by all steps of a round at once. A round that is interrupted is
// repeated, so the replica is always that of a round's start.
type stepper struct {
	*generation
	ctx      context.Context
	loop     *trainloop.Loop
	rounds   bool              // the job has local steps
	sources  []batches         // one for all lanes of this rank; in rounds one for each
	fed      *fedLoader        // the only source of a fed job; otherwise nil
	pipeline *overlap.Pipeline // nil on a worker that trains alone

	// Of the current update:
	batch   *nn.Batch // kept for further attempts; nil in rounds
	records int
}

func (g *generation) newStepper(ctx context.Context) (*stepper, error) {
	s := &stepper{generation: g, ctx: ctx, rounds: g.task.localSteps > 0}
	var lanes replicas
	afterBackward := timeline.Forward
	if s.rounds {
		lanes, afterBackward = g.task.replicas(g.replica.learner), timeline.Update // of one lane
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
		if g.stages {
			s.pipeline.AllowStages()
		}
	}
	s.loop.Join(s.pipeline, g.verifierIn(ctx), g.times)
	return s, nil
}

// open opens the sources at the position of the replica.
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

// step trains one step or one round, and then compares replicas or saves a checkpoint if that is due.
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

// update runs the loop. A step that is not finite is verified before it ends the job, which may be innocent.
func (s *stepper) update(steps int) (nn.Outcome, error) {
	verified := s.verifies(steps)
	outcome, err := s.attempts(steps, verified)
	if !errors.Is(err, nn.ErrNotFinite) || s.rounds || verified || s.task.verify == 0 {
		return outcome, err
	}
	if _, err = s.attempts(steps, true); err == nil {
		s.replica.held = false // the first result may have left traces
		err = fmt.Errorf("silent data corruption: the result at %s was finite only when it was repeated, so one of %s computes wrongly at times; "+
			"resume the job from its checkpoint, or submit it with %s to find the machine", s.replica.at, names(s.members), remedy.Set("workers.verify", 1))
	}
	return outcome, err
}

// attempts repeats an update until it is committed. The position counts the attempts, because they change the exponents.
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

// next returns the batch of a source, which must be that of a position.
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
		return nil, fmt.Errorf("the loader returned epoch %d step %d, want %s", batch.Epoch, batch.Step, at)
	}
	return batch, s.checkUnderflow(batch, at)
}

// ahead returns the position of a step of the current round.
func (s *stepper) ahead(step int) position {
	return position{Epoch: s.replica.at.Epoch, Step: s.replica.at.Step + step}
}

// read is Source.Read for the lanes of this rank.
func (s *stepper) read(lanes []int, step int) (batch *nn.Batch, err error) {
	if batch = s.batch; s.rounds {
		if batch, err = s.next(s.sources[slices.Index(s.loop.Lanes, lanes[0])], s.ahead(step)); err != nil {
			return nil, err
		}
	}
	if err := s.audit.computed(s.task.job, s.assignment.Generation, s.replica.at.Attempt, batch); err != nil {
		return nil, &localError{err: err}
	}
	s.times.Enter(timeline.Forward)
	s.records += batch.Len()
	if !s.loop.Probing() { // most ranks compute nothing in a probe, and would seem very fast
		work := s.task.work(batch)
		s.worked += work
		s.times.Work(work)
	}
	return batch, nil
}

// neighbor returns the records of the rank that is some places further in the ring.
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

// dataError blames this worker for an error of the training data, unless the client has sent a bad batch.
func dataError(err error) error {
	if errors.Is(err, batchfile.ErrUnfit) {
		return err
	}
	return local("training data: %w", err)
}
