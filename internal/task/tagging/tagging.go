// Package tagging is the task of token classification: a pretrained text encoder gives each word a tag, and the tags
// may mark entities. Long texts are predicted in windows.
package tagging

import (
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a mapping of a job file.
type object = map[string]any

// Task returns the task of format tagged.
func Task() task.Task {
	return task.Task{Is: func(s *job.Spec) bool { return s.Data.Format == formatTagged },
		Claim: withTaggedFormat, Complete: complete, Finetune: rules, Published: published,
		Describe: describe, Decoder: decoder, Layout: layout, Place: answer.Line, WithColumn: withColumn,
		Columns: func(task.Model) []shard.Column { return []shard.Column{{Name: "text", Type: "text"}} }}
}

// withColumn returns a job that reads the words of another column.
func withColumn(spec *job.Spec, column string) *job.Spec {
	with, options := *spec, *spec.Data.Options.(*dataset.Tagged)
	options.Words, with.Data.Options = column, &options
	return &with
}
