package search

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/shortname"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Job is the job file from which the trials of a search are derived.
type Job struct {
	Reader    job.Reader
	File      string // for error messages
	Text      []byte
	Overrides []string
	// Resolved is the job with all of its defaults filled in, including those that depend on its data and models. No
	// trial's settings have been applied to it.
	Resolved *job.Spec
}

// Trial returns the job with one trial's settings applied as overrides.
func (j *Job) Trial(settings []string) (*job.Spec, error) {
	return j.Reader.Decode(j.File, j.Text, slices.Concat(j.Overrides, settings))
}

// Since returns the job for the further trials of a search that another release began with the given baseline. Those
// trials are that baseline with their overrides, because today's defaults would make them incomparable with the others.
func (j *Job) Since(baseline job.Resolved) *Job {
	// A trial may start from other weights. Ignore the error: removing a checksum keeps a job valid.
	if baseline.Spec().Has("start.sha256") {
		baseline, _ = baseline.With(job.Setting{Path: "start.sha256"})
	}
	return &Job{Reader: j.Reader, File: j.File, Text: baseline.Text(), Resolved: baseline.Spec()}
}

// IsBaseline reports whether a trial's settings leave the job unchanged.
func (j *Job) IsBaseline(settings []string) bool {
	baseline, err := j.Trial(nil)
	if err != nil {
		return false
	}
	trial, err := j.Trial(settings)
	return err == nil && bytes.Equal(trial.Canonical(), baseline.Canonical())
}

// Study returns a Study for this job. The caller must still set the fields that run and store trials.
func (j *Job) Study(s *Search, parallel int) *Study {
	return &Study{Search: s, Parallel: parallel, Job: j.Resolved.Canonical(), Epochs: j.Resolved.Epochs,
		EarlyStop: j.Resolved.Net.EarlyStop != nil, IsBaseline: j.IsBaseline}
}

// Objective returns the metric and the split by which the search ranks its trials. It uses the validation set if there
// is one, then the test set, and otherwise the training set.
func (j *Job) Objective(s *Search) Objective {
	o := Objective{Metric: s.Metric, Split: "training", Maximize: objective.HigherIsBetter(s.Metric)}
	switch data := &j.Resolved.Data; {
	case !data.Validation.IsZero():
		o.Split = "validation"
	case !data.Test.IsZero():
		o.Split = "test"
	}
	return o
}

// task describes the data and the loss on which trials are scored, so that the search's fields can be checked against
// them.
func (j *Job) task() Task {
	data := &j.Resolved.Data
	scored := cmp.Or(data.Validation, data.Test)
	return Task{Format: data.Format, Contrastive: j.Resolved.Contrastive(), BatchLoss: draft.BatchDefinesLoss(j.Resolved),
		HeldOut: scored.Path == "" && scored.Images == ""}
}

// StartWarnings selects the warnings about the trained model that a job starts from. An example is that the model may
// have been trained on the records by which the trials are ranked.
func StartWarnings(all []dataset.Warning) (lines []string) {
	for _, w := range all {
		if w.Kind == finding.StartModel {
			lines = append(lines, w.String())
		}
	}
	return lines
}

// Check returns an error if the search's fields or metric are not valid for the job. It also returns warnings about
// settings that may make the trials incomparable.
func (j *Job) Check(s *Search) (warnings []string, err error) {
	names := append([]string{"loss"}, j.Resolved.Net.MetricNames()...)
	if !slices.Contains(names, s.Metric) {
		return nil, fmt.Errorf("search.metric is %q; expected one of the metrics that the job measures: %s", s.Metric, strings.Join(names, ", "))
	}
	if warnings, err = s.Check(j.task()); err != nil {
		return nil, err
	}
	if j.Resolved.Scale != nil {
		warnings = append(warnings, "the job sets scale, so each trial is planned separately, and the trials may differ in batch size, "+
			"training length and optimizer; without scale, the trials share the machines")
	}
	var settings []string
	for _, f := range s.Fields {
		settings = append(settings, f.Middle())
	}
	trial, err := j.Trial(settings)
	if err != nil {
		return nil, fmt.Errorf("search.fields: %w", err)
	}
	if j.Resolved.Net.Mixed && !trial.Has("precision") && trial.Start.Weights == "" {
		warnings = append(warnings, "each trial of a new search chooses its own default precision, and the default for this job is mixed; "+remedy.Set("precision", "float32")+" turns that off")
	}
	if j.Resolved.Net.Prefix != nil && slices.ContainsFunc(s.Fields, func(f Field) bool { return strings.HasSuffix(f.Path, "dropout") }) {
		warnings = append(warnings, "trials with dropout cannot share the computation of the prompt that all records begin with, "+
			"so they are slower than trials without it")
	}
	if trial.Scale != nil && slices.Contains(trial.Scale.Adjust, "optimizer") &&
		slices.ContainsFunc(s.Fields, func(f Field) bool { return strings.HasPrefix(shortname.Expand(f.Path), "optimizer") }) {
		return nil, errors.New("cannot search optimizer settings while scale.adjust allows lockstep to replace the optimizer; " +
			"remove optimizer from scale.adjust, or remove scale")
	}
	return append(warnings, j.muonWarnings(trial)...), nil
}

// muonWarnings warns if the trials set Muon's learning rate while the job itself does not. Muon gets tuned default
// settings only without an explicit rate, so the trials would lack them.
func (j *Job) muonWarnings(trial *job.Spec) []string {
	baseline, err := j.Trial(nil)
	if err != nil || baseline.Net.Optimizer.Kind != "muon" || baseline.Net.Optimizer.Fields["lr"] != nil || !trial.Has("optimizer.muon") || trial.Net.Optimizer.Fields["lr"] == nil {
		return nil
	}
	lost := slices.DeleteFunc([]string{"optimizer.muon.momentum", "optimizer.muon.beta1", "optimizer.muon.beta2", "schedule.cosine.hold"},
		func(field string) bool { return !j.Resolved.Has(field) || trial.Has(field) })
	if len(lost) == 0 {
		return nil
	}
	return []string{"the baseline sets no lr, so it gets Muon's tuned values for " + strings.Join(lost, ", ") + ", but trials that set a learning rate do not; " +
		"to give them the same values, copy optimizer and schedule from `lockstep validate --resolved` into the job file"}
}
