// Package arrays implements the task for data in the format arrays, in which any network reads named arrays without
// rescaling. The task has no default model, so the job must list its layers. It rejects settings that would misread
// arrays. If the target has a class for each position or pixel, predictions do too.
package arrays

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Task returns the hooks for jobs whose data format is "arrays".
func Task() task.Task {
	return task.Task{Is: is, Claim: check, Describe: describe, Decoder: decoder, Layout: layout, Reads: task.Arrays, Columns: columns,
		Unexplained: "was trained on data of format arrays, and predictions for that format cannot be explained"}
}

// columns describes each of the model's input arrays as a column with a name and a shape.
func columns(m task.Model) (all []shard.Column) {
	for _, f := range m.Data().Input.Features {
		c := shard.Column{Name: f.Name, Type: "number", Shape: f.Shape}
		if f.Variable { // An input that is listed in data.lengths holds a single number for each record, which is a length.
			c.Shape = []int{1}
		} else if f.Tokens > 0 {
			c.Type = "id"
		}
		all = append(all, c)
	}
	return all
}

func is(s *job.Spec) bool { return s.Data.Format == "arrays" }

// check rejects settings that do not work with the data format "arrays". Jobs with other formats are returned
// unchanged.
func check(_ context.Context, spec *job.Spec, _ string) (*job.Spec, error) {
	if !is(spec) {
		return spec, nil
	}

	for _, n := range spec.Augment {
		if n.Kind == "colour" {
			return nil, spec.Explain(nn.Error{Path: n.Path, Msg: "the colour augmentation needs to know the range of pixel values, " +
				"which format arrays does not provide; remove the augmentation, or use format images"})
		}
	}
	return spec, nil
}
