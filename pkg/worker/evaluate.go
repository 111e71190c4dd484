package worker

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/lockstep-ml/lockstep/internal/engine/exec"
	"github.com/lockstep-ml/lockstep/internal/perf/timeline"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// evaluateStart evaluates the job's initial weights before the first step. It does nothing if this rank already has a
// valid training state.
//
// The result is part of the initial training state, so that state does not count as valid until the evaluation has
// finished. If the evaluation is interrupted, a rank therefore either starts over or copies the state from a rank that
// finished.
func (g *generation) evaluateStart(ctx context.Context) error {
	if g.replica.held {
		return nil
	}
	g.shareOverRing(ctx)
	loss, metrics, err := g.evaluate(ctx, g.task.epochEnd)
	if err != nil {
		return err
	}
	g.replica.startEvaluated(epochResult{Epoch: -1, TrainLoss: exactFloat(math.NaN()),
		Tested: true, Validated: g.task.epochEnd.validation, TestLoss: exactFloat(loss), TestMetrics: exactFloats(metrics)}, g.task.judgesStart)
	return nil
}

// shareOverRing lets the trainer all-reduce intermediate values with the other ranks during evaluations.
func (g *generation) shareOverRing(ctx context.Context) {
	g.replica.learner.ShareWith(g.verifier.Sharing(func(words []int32) error { return broken(g.members, g.ring.SumInt32(ctx, words)) }))
}

// trainedResult returns the training loss and metrics of the current epoch so far.
func (g *generation) trainedResult() epochResult {
	r := g.replica
	result := epochResult{Epoch: r.at.Epoch, GlobalStep: g.task.span.globalStep(r.at), Repeats: r.repeats}
	result.TrainLoss, result.TrainMetrics = r.trainResult()
	return result
}

// endEpoch evaluates the model and advances to the next epoch. The boolean argument is true if the client's callback
// has ended the job in the middle of the epoch.
//
// The training state changes only after the evaluation, so an interrupted call can be repeated with the same result.
func (g *generation) endEpoch(ctx, softStop context.Context, stopped bool) error {
	r := g.replica
	// The final retraining on all records (data.refit) has no held-out data to evaluate.
	if r.refitSteps() > 0 {
		r.endRefit(g.task.span)
		g.reporter.epoch(r.at, r.history)
		return nil
	}
	result := g.trainedResult()
	if g.task.epochEnd != nil {
		loss, metrics, err := g.evaluate(ctx, g.task.epochEnd)
		if err != nil {
			return err
		}
		result.Tested, result.Validated = true, g.task.epochEnd.validation
		result.TestLoss, result.TestMetrics = exactFloat(loss), exactFloats(metrics)
	}
	if !g.epochBegan.IsZero() {
		result.seconds = time.Since(g.epochBegan).Seconds()
	}
	// Let the client of a supervised job see the result and decide whether to continue.
	if g.assignment.Supervised && !stopped {
		stop, err := g.awaitClient(ctx, softStop, result.message(g.task.metrics))
		if err != nil {
			return err
		}
		result.Halted = stop && result.Epoch+1 < g.task.span.Epochs
	}
	// If the epoch is incomplete, the client's callback or data loader has ended it early.
	if r.at.Step < g.task.span.stepsIn(r.at.Epoch) {
		result.Halted, result.stoppedWithin = true, stopped
	}
	r.endEpoch(result, g.task.span)
	g.reporter.extend(g.span())
	g.reporter.epoch(r.at, r.history)
	due := !g.savesByTime() && result.GlobalStep%g.task.checkpointEvery == 0
	if !due || g.task.span.over(r.at) {
		return nil
	}
	return g.checkpoint(ctx)
}

// evaluate computes the model's loss and metrics on a dataset. Each rank evaluates its own part of the records, and the
// ranks all-reduce the results.
func (g *generation) evaluate(ctx context.Context, on *measured) (loss float64, metrics []float64, err error) {
	l := g.replica.learner
	err = g.sumOverLanes(ctx, func(lanes []int) ([]int32, bool, error) {
		l.ResetEval()
		err := g.eachBatch(ctx, on, lanes, l.Evaluate)
		return l.EvalStats(), l.EvalFinite(), err
	})
	if err != nil {
		return 0, nil, err
	}
	return l.EvalResult()
}

// sumOverLanes computes a vector of evaluation statistics on every rank, and all-reduces it in place. The callback
// returns the vector for a given set of lanes (slices of each batch).
//
// Some evaluations are verified in order to detect faulty machines. Each rank then first computes the next rank's lanes
// too, and the ranks compare their results.
func (g *generation) sumOverLanes(ctx context.Context, compute func(lanes []int) (words []int32, finite bool, err error)) error {
	defer g.times.Enter(g.times.Enter(timeline.Evaluation))
	v := g.verifierIn(ctx)
	defer v.Close()
	var stats []int32
	measure := func(offset int) error {
		words, finite, err := compute(g.lanesAt(offset))
		stats = words
		v.Stats(stats, finite)
		return err
	}
	if err := v.Begin(g.verifier.evaluations.due(g.task.verify), measure); err != nil {
		return err
	}
	if err := measure(0); err != nil {
		return err
	}
	if err := g.ring.SumInt32(ctx, stats); err != nil {
		return broken(g.members, fmt.Errorf("the evaluation at %s failed: %w", g.replica.at, err))
	}
	return g.withSuspects(v.Compare("the evaluation", measure))
}

// eachBatch calls f for every batch of an evaluation dataset. The batches contain only the given lanes (slices of the
// global batch).
func (g *generation) eachBatch(ctx context.Context, on *measured, lanes []int, f func(*nn.Batch) error) error {
	source, err := on.open(ctx, lanes)
	if err != nil {
		return local("cannot read the %s data: %w", on, err)
	}
	defer source.Close()

	records := exec.OtherRecords
	if on.training {
		records = exec.TrainingRecords
	} else if on == g.task.epochEnd {
		records = exec.EvaluatedRecords
	}
	return g.replica.learner.OnRecords(records, func() error {
		for range on.steps {
			batch, err := source.Next(ctx)
			if err != nil {
				return local("cannot read the %s data: %w", on, err)
			}
			if err := f(batch); err != nil {
				return fmt.Errorf("the evaluation at %s failed: %w", g.replica.at, err)
			}
		}
		return nil
	})
}
