// Package table is the task of predicting the classes, labels or numbers of a table's rows: the types of its columns,
// the default network, and the decision threshold of two classes. docs/guides/tables.md states the rules.
package table

import (
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the task of a table with a target.
func Task() task.Task {
	is := func(s *job.Spec) bool {
		_, ok := s.Data.Options.(*dataset.CSV)
		return ok
	}
	return task.Task{Is: is, Complete: complete, Warnings: finetune.TargetWarnings, Study: study, Place: answer.Line}
}
