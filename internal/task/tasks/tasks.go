// Package tasks lists the tasks, and finds that of a job. It is the only package that imports them all; package
// task says what they can do.
package tasks

import (
	"cmp"
	"context"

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
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// all lists the tasks. A job has the first that recognizes it.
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

// Of returns the task of a job, which may be nil. Complete, Finetune, Warnings, Reads and Place are never empty.
func Of(spec *job.Spec) (t task.Task) {
	for _, candidate := range all() {
		if spec != nil && candidate.Is(spec) {
			t = candidate
			break
		}
	}
	if t.Complete == nil {
		t.Complete = func(context.Context, *draft.AutoJob) error {
			return nn.Error{Path: "model", Msg: "this kind of job has no default model; list the layers"}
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

// Claim returns a job as the tasks have claimed it.
func Claim(ctx context.Context, spec *job.Spec, root string) (_ *job.Spec, err error) {
	for _, t := range all() {
		if t.Claim != nil && err == nil {
			spec, err = t.Claim(ctx, spec, root)
		}
	}
	return spec, err
}

// Published returns the job that applies a model as it was published.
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

// Study returns what a job concludes once it has trained, or nil.
func Study(j *heldout.Job) heldout.Study {
	if own := Of(j.Spec).Study; own != nil {
		if s := own(j); s != nil {
			return s
		}
	}
	return heldout.Numbers(j, nil)
}

// Layout returns how the predictions of a model are shown. It sets the Place of the request.
func Layout(m task.Model, q answer.Request) answer.Layout {
	t := Of(m.Job())
	if q.Place = t.Place; t.Layout != nil {
		return t.Layout(m, q)
	}
	return q.Frame(q.Outputs(m.Outputs()))
}

// Report returns the lines in which the tasks show their parts of a result.
func Report(r heldout.Result) (lines []string) {
	for _, t := range all() {
		if t.Report != nil {
			lines = append(lines, t.Report(r)...)
		}
	}
	return lines
}
