// Package examination applies the model of a finished job to its data, for the record of its run.
//
// An examination has the confusion matrix, the worst predictions or samples that the web UI shows. A worker makes it
// when a coordinator asks; `lockstep ui` makes it for a large job of `lockstep train`. It holds the whole model in
// memory, and predicts as many records as fit into a time budget.
package examination

import (
	"context"
	"encoding/json"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Memory returns the bytes that the examination of a job's model needs.
func Memory(j *prepare.Job) float64 { return j.Plan.Memory(min(j.Spec.GlobalBatch, 256), 1) }

// Split returns the split on which a job's model is examined, and its name: the test set if there is one.
func Split(j *prepare.Job) (m *shard.Manifest, name string) {
	switch {
	case j.Refit != nil: // the model has learned the held-out records
	case j.Test != nil:
		return j.Test.Manifest, "test"
	case j.Validation != nil:
		return j.Validation.Manifest, "validation"
	}
	return j.Train.Manifest, "training"
}

// Run examines a model on the records of Split for about the given time, and returns a [model.Examination] as JSON.
func Run(ctx context.Context, j *prepare.Job, file *model.File, o model.Options, records *dataset.Stream, budget time.Duration) ([]byte, error) {
	m, err := model.New(model.Parts{Name: j.Spec.Name, Job: j.Spec, Data: j.Train.Manifest, Plan: j.Plan, Weights: file.Weights, SHA256: file.SHA256, ShareWeights: true}, o)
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
