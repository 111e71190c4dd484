// Package tasks lists all tasks (kinds of job, such as forecasting), and finds the task of a job. It is the only
// package that imports all of them. Package task describes their hooks.
package tasks

import (
	"cmp"
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/anomaly"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
	"github.com/lockstep-ml/lockstep/internal/task/arrays"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/forecast"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/task/images"
	"github.com/lockstep-ml/lockstep/internal/task/language"
	"github.com/lockstep-ml/lockstep/internal/task/recommend"
	"github.com/lockstep-ml/lockstep/internal/task/retrieval"
	"github.com/lockstep-ml/lockstep/internal/task/table"
	"github.com/lockstep-ml/lockstep/internal/task/tagging"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// all lists the tasks. The order matters, because a job belongs to the first task that recognizes it.
func all() []task.Task {
	return []task.Task{
		anomaly.Task(),
		retrieval.Task(),
		table.Task(),
		forecast.Task(),
		recommend.Task(),
		tagging.Task(),
		language.Task(),
		images.Task(),
		images.IDXTask(),
		arrays.Task(),
	}
}

// Of returns the hooks for a job's task, such as forecasting. The job may be nil. The fields Complete, Finetune,
// Warnings, Reads and Place of the result are always set.
func Of(spec *job.Spec) (t task.Task) {
	for _, candidate := range all() {
		if spec != nil && candidate.Is(spec) {
			t = candidate
			break
		}
	}
	if t.Complete == nil {
		t.Complete = func(context.Context, *draft.AutoJob) error {
			return nn.Error{Path: "model", Msg: "this kind of job has no default model; list the layers in model"}
		}
	}
	if t.Finetune == nil {
		t.Finetune = finetune.ByKind
	}
	if t.Warnings == nil {
		t.Warnings = func(*job.Spec, *shard.Fit) []dataset.Warning { return nil }
	}
	t.Reads, t.Place = cmp.Or(t.Reads, task.Table), cmp.Or(t.Place, answer.Record)
	return t
}

// Claim passes a job through the Claim hook of every task, which may rewrite or reject it, and returns the result.
func Claim(ctx context.Context, spec *job.Spec, root string) (_ *job.Spec, err error) {
	for _, t := range all() {
		if t.Claim != nil && err == nil {
			spec, err = t.Claim(ctx, spec, root)
		}
	}
	return spec, err
}

// Published describes the job that runs a pretrained model without fine-tuning. If no task recognizes the model, it is
// used as a classifier or for embeddings.
func Published(u finetune.Use) finetune.Published {
	for _, t := range all() {
		if t.Published == nil {
			continue
		}
		if p := t.Published(u); p != nil {
			return *p
		}
	}
	return u.Classifier()
}

// Study returns the analysis to run after the job has trained, or nil if there is none.
func Study(j *heldout.Job) heldout.Study {
	if own := Of(j.Spec).Study; own != nil {
		if s := own(j); s != nil {
			return s
		}
	}
	return heldout.Numbers(j, nil)
}

// Layout returns the output fields of a model's predictions. The model's task, not the request, determines the column
// that identifies each record (Request.Place).
func Layout(m task.Model, q answer.Request) answer.Layout {
	t := Of(m.Job())
	q.Place = t.Place
	if t.Layout != nil {
		return t.Layout(m, q)
	}
	return q.Frame(q.Outputs(m.Outputs()))
}

// Report formats the results of the analysis after training as lines of text. Each task formats its own part.
func Report(r heldout.Result) (lines []string) {
	for _, t := range all() {
		if t.Report != nil {
			lines = append(lines, t.Report(r)...)
		}
	}
	return lines
}
