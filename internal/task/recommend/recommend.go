// Package recommend implements the task of ranking items for a user. The network scores all items, based on the items
// that the user has liked. docs/reference/tasks.md describes the task.
package recommend

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the hooks for jobs whose data format is "interactions".
func Task() task.Task {
	return task.Task{Is: func(s *job.Spec) bool { return s.Data.Format == "interactions" },
		Complete: complete, Describe: describe, Decoder: decoder, Layout: layout, Place: answer.Line, Optional: optional, ONNX: onnx,
		Unexplained: "is a recommender, whose recommendations cannot be explained; `lockstep predict` lists them with their scores"}
}

// optional returns the columns with which a prediction request can add interactions to its user's history.
func optional(s *job.Spec) []string {
	o := s.Data.Options.(*dataset.Interactions)
	return slices.DeleteFunc([]string{o.Item, o.Time, o.Rating}, func(name string) bool { return name == "" })
}

func onnx(m task.Model) (string, error) {
	if !m.Outputs()[0].Recommends {
		return "", nil
	}
	return "", fmt.Errorf("%s is a recommender and cannot be exported to ONNX, because an ONNX graph cannot hold the users' histories; "+
		"run it with `lockstep serve` or the Go package model", m.Name())
}
