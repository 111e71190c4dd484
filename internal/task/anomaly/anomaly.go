// Package anomaly implements the task of finding unusual rows in a table. An autoencoder learns to reconstruct typical
// rows, and package detector uses it to score rows. docs/reference/tasks.md describes the task.
package anomaly

import (
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the hooks for jobs that train an autoencoder on a table without a target.
func Task() task.Task {
	return task.Task{Is: (*job.Spec).FindsAnomalies, Complete: complete, Study: study, Decoder: decoder, Layout: layout, Place: answer.Line,
		Unexplained: "is an anomaly detector, whose scores cannot be explained this way; `lockstep predict` lists the columns that make each row unusual",
		Comments: map[string]string{
			"recipe":       "Without a target, the model scores how unusual each row is.",
			"data.missing": "fills in missing values",
			"model":        "`lockstep layers` explains each layer. The last takes its size from the row.",
		}}
}
