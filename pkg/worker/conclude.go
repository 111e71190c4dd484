package worker

import (
	"cmp"
	"context"
	"time"

	"github.com/lockstep-ml/lockstep/internal/input/startmodel"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// conclusion holds the results of the model on the held-out records after the last epoch. It follows from the
// state, so only a refit, which discards that model, must keep it in the replica.
type conclusion struct {
	// TestLoss and TestMetrics are the results on task.jobEnd, if there is one.
	TestLoss    exactFloat   `json:"test_loss"`
	TestMetrics []exactFloat `json:"test_metrics,omitempty"`
	// Calibrated is the result on task.epochEnd of a model with a temperature; otherwise nil.
	Calibrated *evaluation `json:"calibrated,omitempty"`
	// HeldOut goes into the model file; it may be nil.
	HeldOut *heldout.Result `json:"held_out,omitempty"`
}

type evaluation struct {
	Loss    exactFloat   `json:"loss"`
	Metrics []exactFloat `json:"metrics,omitempty"`
}

// conclude returns the conclusion of the job. It does not change the replica.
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
		if g.task.jobEnd != nil {
			c.TestLoss, c.TestMetrics, err = exactResult(g.evaluate(ctx, g.task.jobEnd))
		}
		if err == nil && g.task.study != nil {
			c.HeldOut, err = g.task.study(sum)
		}
		if err != nil || temperature == nil {
			return err
		}
		c.HeldOut = cmp.Or(c.HeldOut, &heldout.Result{})
		if c.HeldOut.Temperature = temperature; g.task.epochEnd != nil {
			c.Calibrated = &evaluation{}
			c.Calibrated.Loss, c.Calibrated.Metrics, err = exactResult(g.evaluate(ctx, g.task.epochEnd))
		}
		return err
	})
}

func exactResult(loss float64, metrics []float64, err error) (exactFloat, []exactFloat, error) {
	return exactFloat(loss), exactFloats(metrics), err
}

// fitTemperature returns the temperature of the finished model, or nil if the job has none.
func (g *generation) fitTemperature(sum heldout.Sum) (t *heldout.Temperature, err error) {
	if g.task.temperature != nil {
		defer g.reporter.work.allow(time.Minute + blobstore.ReadTime(2*g.task.modelBytes))() // the probe and its weights show no progress
		err = g.replica.learner.OnModel(func() (err error) {
			t, err = g.task.temperature(sum)
			return err
		})
	}
	return t, err
}

// onModel calls do while the learner stands for the finished model at a temperature, which may be nil.
func (g *generation) onModel(t *heldout.Temperature, do func() error) error {
	if t == nil {
		return g.replica.learner.OnModel(do)
	}
	return g.replica.learner.AtTemperature(t.Value, do)
}

// studied returns what a study knows of a job.
func studied(j *prepare.Job) *heldout.Job {
	of := &heldout.Job{Spec: j.Spec, Plan: j.Plan, Train: j.Train.Manifest, Sampler: j.Train.Dealer, Calibrates: j.Calibrates(), Refits: j.Refit != nil}
	of.Steps, _ = j.Length()
	for name, s := range j.Splits() {
		if name != shard.Train {
			of.HeldOut = append(of.HeldOut, s.Manifest)
		}
	}
	return of
}

// temperatureOf returns task.temperature for a job.
func temperatureOf(j *prepare.Job) func(heldout.Sum) (*heldout.Temperature, error) {
	if !j.Spec.Calibrate || !studied(j).CanScale() {
		return nil
	}
	return func(sum heldout.Sum) (*heldout.Temperature, error) {
		of := studied(j)
		if of.SeenValidation = j.Spec.Start.Weights != "" && !j.FairStart; of.RunsStart() {
			start, err := startmodel.Read(j.Spec, j.Root)
			if err != nil {
				return nil, local("start weights: %w", err)
			}
			if _, head := start.Keeps(&j.Spec.Start); head {
				of.StartError = start.ProbeError
			}
		}
		return of.Temperature(sum)
	}
}

// studyOf returns task.study for a job, or nil if it has nothing to conclude.
func (w *worker) studyOf(id string, j *prepare.Job) func(heldout.Sum) (*heldout.Result, error) {
	of := studied(j)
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

// modelsOf returns task.models for a job.
func (w *worker) modelsOf(j *prepare.Job) func(learner) heldout.Models {
	return func(l learner) heldout.Models {
		trained := l.(*nn.Trainer).Parameters()
		return heldout.Models{Engine: w.engine, Trained: trained, Start: func() (*nn.Parameters, error) {
			if start := trained.WithoutLoRA(); start != nil && j.Spec.StartsAsPublished() {
				return start, nil
			}
			loaded, err := j.WithWeights() // the trainer has forgotten them
			if err != nil {
				return nil, local("start weights: %w", err)
			}
			return nn.InitialParameters(w.engine, loaded.Plan)
		}}
	}
}

// accumulate adds the predictions for all records of a held-out split to t. Each rank predicts its own lanes.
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
		for i := range lanes { // a learner may have room for only one at a time
			err := g.eachBatch(ctx, on, lanes[i:i+1], func(b *nn.Batch) error {
				if g.reporter.work.advance(); b.Len() == 0 {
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

// results returns the history of epochs for the coordinator at the end of the job. The test result of a job
// with validation data goes to the epoch whose parameters it is of, and calibrated results replace those of that epoch.
func (g *generation) results(c *conclusion) []*pb.EpochResult {
	history := historyMessage(g.task.metrics, shorten(g.replica.history))
	if len(history) == 0 {
		return history
	}
	last := history[len(history)-1]
	if start := g.replica.initial; start != nil { // a long history lacks the first epoch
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

// replace puts e in place of the evaluation after an epoch, which moves to the field Uncalibrated.
func (e *evaluation) replace(epoch *pb.EpochResult, names []string) {
	epoch.Uncalibrated = &pb.EpochResult{Epoch: epoch.Epoch, TrainLoss: epoch.TrainLoss, TrainMetrics: epoch.TrainMetrics,
		TestLoss: epoch.TestLoss, TestMetrics: epoch.TestMetrics, ValidationLoss: epoch.ValidationLoss, ValidationMetrics: epoch.ValidationMetrics}
	if loss, metrics := new(float64(e.Loss)), named(names, e.Metrics); epoch.ValidationLoss != nil {
		epoch.ValidationLoss, epoch.ValidationMetrics = loss, metrics
	} else {
		epoch.TestLoss, epoch.TestMetrics = loss, metrics
	}
}
