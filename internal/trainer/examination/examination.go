// Package examination runs the model of a finished job on the job's data, to produce a report that is stored with the
// run.
//
// The report, called an examination, holds the confusion matrix, the worst predictions or the samples that the web UI
// shows. A worker computes it when a coordinator asks, and `lockstep ui` computes it for a large job of `lockstep
// train`. An examination loads the whole model into memory, and predicts as many records as fit into a time budget.
package examination

import (
	"context"
	"encoding/json"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Memory returns the number of bytes of memory needed to examine a job's model.
func Memory(j *prepare.Job) float64 { return j.Plan.Memory(min(j.Spec.GlobalBatch, 256), 1) }

// Split returns the manifest and the name of the split on which a job's model is examined. It prefers the test set,
// then the validation set, and then the training set.
func Split(j *prepare.Job) (m *shard.Manifest, name string) {
	switch {
	case j.Refit != nil: // A refitted model was trained on the held-out records too, so they are no longer a fair test.
	case j.Test != nil:
		return j.Test.Manifest, "test"
	case j.Validation != nil:
		return j.Validation.Manifest, "validation"
	}
	return j.Train.Manifest, "training"
}

// Run examines a model for about the given time budget, and returns a [model.Examination] as JSON. records must stream
// the split that [Split] returns.
func Run(ctx context.Context, j *prepare.Job, file *model.File, o model.Options, records *dataset.Stream, budget time.Duration) ([]byte, error) {
	parts := model.Parts{Name: j.Spec.Name, Job: j.Spec, Data: j.Train.Manifest, Plan: j.Plan, Weights: file.Weights, SHA256: file.SHA256, ShareWeights: true}
	if p, err := file.Provenance(); err == nil && j.Spec.TuneThresholds { // The provenance holds the thresholds of the labels.
		parts.Provenance = p
	}
	m, err := model.New(parts, o)
	if err != nil {
		return nil, err
	}
	defer m.Close()

	split, name := Split(j)
	found, err := m.Examine(ctx, records, split.Records, time.Now().Add(budget))
	if err != nil {
		return nil, err
	}
	found.Data = name
	return json.Marshal(found)
}
