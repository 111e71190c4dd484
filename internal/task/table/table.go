// Package table implements the task of predicting classes, labels or numbers for the rows of a table. It chooses the
// column types and the default network, and finds the decision threshold of a binary classifier. docs/reference/tasks.md
// states the rules.
package table

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the hooks for jobs that predict a target column of a table.
func Task() task.Task {
	is := func(s *job.Spec) bool {
		_, ok := s.Data.Options.(*dataset.CSV)
		return ok
	}
	return task.Task{Is: is, Claim: claimLabels, Complete: complete, Warnings: finetune.TargetWarnings, Study: study, Place: answer.Line}
}
