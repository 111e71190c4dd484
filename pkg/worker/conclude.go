package worker

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/engine/metric"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// conclusion holds the model's results on the validation and test data after the last epoch.
//
// These results can normally be recomputed from the training state, so they are not saved with it. The exception is a
// job with data.refit, which discards the evaluated model and trains again.
type conclusion struct {
	// TestLoss and TestMetrics are the results on the test data. They are set only if the job has both validation and
	// test data (see task.jobEnd).
	TestLoss    exactFloat   `json:"test_loss"`
	TestMetrics []exactFloat `json:"test_metrics,omitempty"`
	// Calibrated is the result of repeating the end-of-epoch evaluation after the model has been calibrated by
	// temperature scaling, or has got thresholds for its labels. It is nil for other models.
	Calibrated *evaluation `json:"calibrated,omitempty"`
	// HeldOut holds what was derived from the held-out records, such as a calibration or a threshold. It is stored in
	// the model file, and may be nil.
	HeldOut *heldout.Result `json:"held_out,omitempty"`
}

type evaluation struct {
	Loss    exactFloat   `json:"loss"`
	Metrics []exactFloat `json:"metrics,omitempty"`
}

// conclude runs the final evaluations after the last epoch, and calibrates the model if the job asks for that. It does
// not change the training state.
func (g *generation) conclude(ctx context.Context) (*conclusion, error) {
	if c := g.replica.conclusion; c != nil {
		return c, nil
	}
	g.shareOverRing(ctx)
	sum := func(t *heldout.Accumulator) error { return g.accumulate(ctx, t) }
	temperature, err := g.fitTemperature(sum)
	if err != nil {
		return nil, err
	}
	c := &conclusion{}
	return c, g.onModel(temperature, func() (err error) {
		// Choose the thresholds first, so that the final metrics describe the labels that the model will predict.
		var thresholds *heldout.LabelThresholds
		if g.task.thresholds != nil {
			thresholds, err = g.task.thresholds(sum)
		}
		if thresholds != nil {
			g.replica.learner.Decide(&metric.Decisions{Cutoffs: metric.Cutoffs(thresholds.Of(g.task.labels)...)})
			defer g.replica.learner.Decide(nil)
		}

		if err == nil && g.task.jobEnd != nil {
			c.TestLoss, c.TestMetrics, err = exactResult(g.evaluate(ctx, g.task.jobEnd))
		}
		if err == nil && g.task.study != nil {
			c.HeldOut, err = g.task.study(sum)
		}
		if err != nil || temperature == nil && thresholds == nil {
			return err
		}
		c.HeldOut = cmp.Or(c.HeldOut, &heldout.Result{})
		c.HeldOut.Temperature, c.HeldOut.Labels = temperature, thresholds
		if g.task.epochEnd != nil {
			c.Calibrated = &evaluation{}
			c.Calibrated.Loss, c.Calibrated.Metrics, err = exactResult(g.evaluate(ctx, g.task.epochEnd))
		}
		return err
	})
}

func exactResult(loss float64, metrics []float64, err error) (exactFloat, []exactFloat, error) {
	return exactFloat(loss), exactFloats(metrics), err
}

// fitTemperature fits the temperature that calibrates the finished classifier. It returns nil if the job does not use
// temperature scaling, or if it keeps its start model as it is.
func (g *generation) fitTemperature(sum heldout.Sum) (t *heldout.Temperature, err error) {
	isKept := func(r epochResult) bool { return r.Kept }
	keepsStart := g.replica.initial != nil && g.replica.initial.Kept && !slices.ContainsFunc(g.replica.history, isKept)
	if g.task.temperature != nil && (g.task.calibratesStart || !keepsStart) {
		// Extend the watchdog's timeout. Fitting the temperature may read the start weights and estimate the model's
		// error rate from training records, and neither reports progress.
		defer g.reporter.work.allow(time.Minute + blobstore.ReadTime(2*g.task.modelBytes))()
		err = g.replica.learner.OnModel(func() (err error) {
			t, err = g.task.temperature(sum)
			return err
		})
	}
	return t, err
}

// onModel calls the given function with the trainer switched from its current parameters to the finished model, so that
// the function can evaluate or export that model. If a temperature is given, the model's logits are divided by it.
func (g *generation) onModel(t *heldout.Temperature, do func() error) error {
	if t == nil {
		return g.replica.learner.OnModel(do)
	}
	return g.replica.learner.AtTemperature(t.Value, do)
}

// heldOutJob describes job j for package heldout, which analyzes a trained model's predictions on held-out records.
func heldOutJob(j *prepare.Job) *heldout.Job {
	of := &heldout.Job{Spec: j.Spec, Plan: j.Plan, Train: j.Train.Manifest, Sampler: j.Train.Dealer, Calibrates: j.Calibrates(), Refits: j.Refit != nil}
	of.Steps, _ = j.Length()
	for name, s := range j.Splits() {
		if name != shard.Train {
			of.HeldOut = append(of.HeldOut, s.Manifest)
		}
	}
	return of
}

// temperatureOf returns the function that fits the calibration temperature of the job's classifier, or nil if the job
// does not use temperature scaling.
func temperatureOf(j *prepare.Job) func(heldout.Sum) (*heldout.Temperature, error) {
	if !j.Spec.Calibrate || !heldOutJob(j).CanScale() {
		return nil
	}
	return func(sum heldout.Sum) (*heldout.Temperature, error) {
		of := heldOutJob(j)
		of.SeenValidation = j.Spec.Start.Weights != "" && !j.FairStart
		if of.EstimatesError() {
			start, err := startmodel.Read(j.Spec, j.Root)
			if err != nil {
				return nil, local("cannot load the model's initial weights: %w", err)
			}
			if _, head := start.Keeps(&j.Spec.Start); head {
				of.StartError = start.ProbeError
			}
		}
		return of.Temperature(sum)
	}
}

// studyOf returns the function that analyzes the finished model's predictions on held-out records, for example to
// choose a threshold. It returns nil if the job needs no such analysis.
func (w *worker) studyOf(id string, j *prepare.Job) func(heldout.Sum) (*heldout.Result, error) {
	of := heldOutJob(j)
	study := tasks.Study(of)
	if study == nil && !of.Refits {
		return nil
	}
	return func(sum heldout.Sum) (*heldout.Result, error) {
		r, err := of.Conclude(study, sum)
		if err == nil && r != nil && r.Changed != nil {
			w.changed.Add(id, r.Changed)
		}
		return r, err
	}
}

// modelsOf returns a function that gives the analysis of held-out records access to the trained weights and to the
// weights from before training.
func (w *worker) modelsOf(j *prepare.Job) func(learner) heldout.Models {
	return func(l learner) heldout.Models {
		trainer := l.(*nn.Trainer)
		trained := trainer.Parameters()
		return heldout.Models{Engine: w.engine, Trained: trained, Executor: trainer.Executor(), Start: func() (*nn.Parameters, error) {
			if start := trained.WithoutLoRA(); start != nil && j.Spec.StartsAsPublished() {
				return start, nil
			}
			loaded, err := j.WithWeights() // Read the initial weights again, because the trainer has freed them.
			if err != nil {
				return nil, local("cannot load the model's initial weights: %w", err)
			}
			return nn.InitialParameters(w.engine, loaded.Plan)
		}}
	}
}

// accumulate runs the model on the data split that the accumulator selects, and adds the predictions to the
// accumulator. Each rank predicts its own part of the records, and the ranks then all-reduce the accumulator's integer
// sums.
func (g *generation) accumulate(ctx context.Context, t *heldout.Accumulator) error {
	on := g.task.epochEnd
	if t.Split == shard.Test && g.task.jobEnd != nil {
		on = g.task.jobEnd
	} else if t.Split == shard.Train {
		on = &measured{training: true, open: g.task.sample, steps: t.Steps}
	}
	if t.Begin != nil {
		if err := t.Begin(g.task.models(g.replica.learner)); err != nil {
			return err
		}
	}
	return g.sumOverLanes(ctx, func(lanes []int) ([]int32, bool, error) {
		clear(t.Words)
		// Predict one lane (slice of the batch) at a time, because the trainer's buffers may not hold more.
		for i := range lanes {
			err := g.eachBatch(ctx, on, lanes[i:i+1], func(b *nn.Batch) error {
				g.reporter.work.advance()
				if b.Len() == 0 {
					return nil
				}
				return t.Add(b, g.replica.learner.Predict)
			})
			if err != nil {
				return nil, false, err
			}
		}
		if t.Finish != nil {
			return t.Words, true, t.Finish(ctx, g.task.models(g.replica.learner))
		}
		return t.Words, true, nil
	})
}

// results returns the per-epoch results that are sent to the coordinator when the job is done. The final evaluations go
// into the entry of the epoch whose parameters became the model. The test results are added to that entry, and the
// results after calibration replace its original evaluation.
func (g *generation) results(c *conclusion) []*pb.EpochResult {
	history := historyMessage(g.task.metrics, shorten(g.replica.history))
	if len(history) == 0 {
		return history
	}
	last := history[len(history)-1]
	// Attach the evaluation of the initial weights to the last epoch as well as the first, because downsampling a long
	// history may drop the first epoch.
	if start := g.replica.initial; start != nil {
		last.Start = start.message(g.task.metrics)
	}
	epoch := last
	for _, e := range append([]*pb.EpochResult{last.Start}, history...) {
		if e.GetKept() {
			epoch = e
		}
	}
	if c.Calibrated != nil {
		c.Calibrated.replace(epoch, g.task.metrics)
	}
	if g.task.jobEnd != nil {
		epoch.TestLoss, epoch.TestMetrics = new(float64(c.TestLoss)), named(g.task.metrics, c.TestMetrics)
	}
	return history
}

// replace overwrites the evaluation in an epoch's result with e, which was measured after calibration. The original
// evaluation moves to the result's Uncalibrated field.
func (e *evaluation) replace(epoch *pb.EpochResult, names []string) {
	epoch.Uncalibrated = &pb.EpochResult{Epoch: epoch.Epoch, TrainLoss: epoch.TrainLoss, TrainMetrics: epoch.TrainMetrics,
		TestLoss: epoch.TestLoss, TestMetrics: epoch.TestMetrics, ValidationLoss: epoch.ValidationLoss, ValidationMetrics: epoch.ValidationMetrics}
	if loss, metrics := new(float64(e.Loss)), named(names, e.Metrics); epoch.ValidationLoss != nil {
		epoch.ValidationLoss, epoch.ValidationMetrics = loss, metrics
	} else {
		epoch.TestLoss, epoch.TestMetrics = loss, metrics
	}
}
