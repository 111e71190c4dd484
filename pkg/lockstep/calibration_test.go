package lockstep_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// overconfidentJob returns a job that memorizes 40 noisy rows, and its test file.
func overconfidentJob(t *testing.T) (job, test string) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	for _, name := range []string{"train.csv", "validation.csv", "test.csv"} {
		rows := "a,b,c,d,y\n"
		for i := range 40 {
			rows += fmt.Sprintf("%.2f,%.2f,%.2f,%.2f,c%d\n", float64(i%2)+random.NormFloat64(), random.NormFloat64(), random.NormFloat64(), random.NormFloat64(), i%2)
		}
		write(t, filepath.Join(dir, name), rows)
	}
	write(t, filepath.Join(dir, "job.yaml"), `name: noisy
data: {format: csv, train: train.csv, test: test.csv, target: y, columns: {y: category}}
model: [{dense: 64}, relu, dense]
loss: cross_entropy
metrics: [accuracy]
optimizer: {adam: 0.05}
global_batch: 12
lanes: 3
epochs: 12
checkpoint: {every: 1000}
calibrate: true
`)
	return filepath.Join(dir, "job.yaml"), filepath.Join(dir, "test.csv")
}

func TestCalibratedClassifier(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	job, test := overconfidentJob(t)
	for _, split := range []string{"data.validation=null", "data.validation=validation.csv"} {
		run := func(workers int, set ...string) (*lockstep.Result, *model.Model) {
			r, file := train(t, lockstep.Job{File: job, Set: append(set, split)}, lockstep.Options{Workers: workers})
			return r, open(t, file, model.Options{})
		}
		plain, _ := run(1, "calibrate=false")
		r, m := run(1)
		if r.Loss > 0.8*plain.Loss || r.Metrics["accuracy"] != plain.Metrics["accuracy"] {
			t.Errorf("%s: loss %v and %v; uncalibrated %v and %v", split, r.Loss, r.Metrics, plain.Loss, plain.Metrics)
		}
		if e, err := m.EvaluateFiles(t.Context(), dataset.Files{Path: test}); err != nil || e.Loss != r.Loss {
			t.Errorf("%s: training reports a loss of %v, and the model has %+v, %v", split, r.Loss, e, err)
		}
		_, other := run(2, "data.test=train.csv")
		var loss float64
		others := predictFile(t, other, test)
		for i, p := range predictFile(t, m, test) {
			if loss -= math.Log(p.Classes[i%2].Probability) / 40; p.Probability != others[i].Probability {
				t.Fatalf("%s: the probabilities depend on the workers or on the test records", split)
			}
		}
		if c := m.HeldOut().Temperature; math.Abs(loss-r.Loss) > 1e-5 || c.Training != 40 {
			t.Errorf("%s: the predictions have a loss of %v, not %v, with %+v", split, loss, r.Loss, c)
		}
	}
}

// The start model has memorized the training records, so the probe finds too few errors in its features.
func TestContinuedClassifierStaysCalibrated(t *testing.T) {
	t.Parallel()
	job, _ := overconfidentJob(t)
	one := lockstep.Options{Workers: 1}
	_, start := train(t, lockstep.Job{File: job, Set: []string{"model=[{dense: 64}, relu, {dense: 64}, relu, dense]", "optimizer={adam: 0.02}", "epochs=20"}}, one)
	write(t, job, fmt.Sprintf("name: more\ndata: {train: train.csv}\nmodel: %q\nepochs: 2\n", start))
	_, next := train(t, lockstep.Job{File: job}, one)
	before, after := open(t, start, model.Options{}).HeldOut().Temperature, open(t, next, model.Options{}).HeldOut().Temperature
	if before.ProbeError < 0.2 || after == nil || after.ProbeError != before.ProbeError {
		t.Errorf("the calibration was %+v, and is %+v", before, after)
	}
	_, next = train(t, lockstep.Job{File: job, Set: []string{"loss={cross_entropy: {label_smoothing: 0.1}}"}}, one)
	if c := open(t, next, model.Options{}).HeldOut().Temperature; c != nil {
		t.Errorf("another loss inherits the calibration %+v", c)
	}
}

func TestKeptStartModelIsNotCalibratedAgain(t *testing.T) {
	t.Parallel()
	job, test := overconfidentJob(t)
	one := lockstep.Options{Workers: 1}
	_, start := train(t, lockstep.Job{File: job}, one)
	before := predictFile(t, open(t, start, model.Options{}), test)[0].Probability

	// This learning rate ruins the model, so early stopping keeps the start.
	ruinous := []string{"start.weights=" + start, "data.validation=validation.csv", "early_stop={patience: 1}", "optimizer={adam: 3}"}
	for set, same := range map[string]bool{"seed=0": true, "calibrate_start=true": false} {
		_, next := train(t, lockstep.Job{File: job, Set: append(ruinous, set)}, one)
		if after := predictFile(t, open(t, next, model.Options{}), test)[0].Probability; (after == before) != same {
			t.Errorf("%s: the probability was %v, and is %v", set, before, after)
		}
	}
}
