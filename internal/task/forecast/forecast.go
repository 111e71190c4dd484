// Package forecast implements the task of time series forecasting. It provides the default model, measures errors per
// series, and formats predictions with one row per forecast step. docs/reference/tasks.md states the rules.
package forecast

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// object and list are short names for the Go types that represent YAML mappings and lists in a job file.
type (
	object = map[string]any
	list   = []any
)

// Task returns the hooks for jobs whose data format is "series".
func Task() task.Task {
	return task.Task{Is: is, Complete: complete, Study: study, Decoder: decoder, Layout: layout,
		Reads: task.Series, Place: answer.Line, Columns: columns, ONNX: onnx}
}

func is(s *job.Spec) bool { return s.Data.Format == "series" }

func optionsOf(m task.Model) *dataset.Series { return m.Job().Data.Options.(*dataset.Series) }

// columns returns the columns that a record needs for prediction: the model's inputs, and the columns that identify the
// series and the time.
func columns(m task.Model) []shard.Column {
	all, o := slices.Clone(m.Data().Fit.Columns), optionsOf(m)
	for _, name := range slices.Concat(o.Time, o.By) {
		if !slices.ContainsFunc(all, func(c shard.Column) bool { return c.Name == name }) {
			all = append(all, shard.Column{Name: name, Type: "text"})
		}
	}
	return all
}

func onnx(m task.Model) (warning string, _ error) {
	if optionsOf(m).Smoothing {
		warning = "the model's input ends with rows of exponential smoothing, which the ONNX graph does not compute, so you must supply them; " +
			"for a graph that reads only the window, train with " + remedy.Set("data.smoothing", false)
	}
	return warning, nil
}
