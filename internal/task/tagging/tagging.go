// Package tagging implements the task of token classification, in which a pretrained text encoder assigns a tag to each
// word. The tags may mark named entities. Long texts are split into windows for prediction.
package tagging

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object is a short name for the Go type that represents a YAML mapping in a job file.
type object = map[string]any

// Task returns the hooks for jobs whose data format is "tagged".
func Task() task.Task {
	return task.Task{Is: func(s *job.Spec) bool { return s.Data.Format == formatTagged },
		Claim: withTaggedFormat, Complete: complete, Finetune: rules, Published: published,
		Describe: describe, Decoder: decoder, Layout: layout, Place: answer.Line, WithColumn: withColumn,
		Columns: func(task.Model) []shard.Column { return []shard.Column{{Name: "text", Type: "text"}} }}
}

// withColumn returns a copy of the job that reads its words from the given column.
func withColumn(spec *job.Spec, column string) *job.Spec {
	with, options := *spec, *spec.Data.Options.(*dataset.Tagged)
	options.Words, with.Data.Options = column, &options
	return &with
}
