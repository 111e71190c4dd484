package resolve

import (
	"context"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/jobinput/autojob"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// complete fills in a job with "model: auto". It calls the job's task to choose the columns, splits, layers and
// training settings.
func (r *resolver) complete(ctx context.Context) (*job.Spec, error) {
	if r.spec.Auto == nil {
		return r.spec, nil
	}
	ctx, end := parsecache.With(ctx)
	defer end()

	if err := r.placeFinetuned(ctx); err != nil {
		return nil, r.spec.Explain(fieldError{"model.auto.finetune", err})
	}
	spec, err := r.claim(ctx)
	if err != nil {
		return nil, err
	}
	a := &draft.AutoJob{Draft: draft.Draft{Spec: spec}, Root: r.root}
	if err := tasks.Of(spec).Complete(ctx, a); err != nil {
		return nil, spec.Explain(err)
	}
	r.automatic, r.table = spec, a.Table

	if a.Table != nil {
		for _, c := range a.Table.Columns[:min(len(a.Table.Columns), maxExplainedColumns)] {
			a.Because("data.columns."+c.Name, "%s", c.Reason)
		}
	}
	if _, err := a.Apply(); err != nil {
		return nil, err
	}
	attributeEncoders(&a.Draft, spec)
	return a.Spec, checkUnfrozen(spec, a.Spec)
}

// withOneLine gives a job with "model: auto" the same defaults as a command without a job file, unless the job sets
// model.auto.one_line itself. All interfaces then train the same model from the same data.
func withOneLine(spec *job.Spec) *job.Spec {
	if spec.Auto == nil || spec.Has("model.auto.one_line") {
		return spec
	}

	changed, auto := *spec, *spec.Auto
	auto.OneLine = true
	changed.Auto = &auto
	return &changed
}

// placeFinetuned opens the pretrained model in model.auto.finetune, and makes it the job's text encoder or image
// encoder, depending on the kind of model.
func (r *resolver) placeFinetuned(ctx context.Context) error {
	a := r.spec.Auto
	if a.Finetune == "" || a.Finetune == a.TextEncoder || a.Finetune == a.ImageEncoder {
		return nil
	}
	s, err := newPinner(r.spec, r.root, r.downloads).open(ctx, a.Finetune, "")
	if err != nil {
		return err
	}
	kind, err := pretrained.KindOf(s.Config)
	if err != nil {
		return err
	}

	placed := *r.spec
	if placed.Auto, err = autojob.WithFinetuned(r.spec, a.Finetune, kind); err == nil {
		r.spec = &placed
	}
	return err
}

// attributeEncoders records the user as the origin of a completed job's pretrained models, and of overrides such as
// model.mode. They would otherwise be reported as defaults.
func attributeEncoders(d *draft.Draft, given *job.Spec) {
	for _, p := range d.Pretrained {
		d.Attribute(p.Path+".model", defaults.User, "named as the encoder")
		for _, path := range deferred(given) {
			if option, ok := strings.CutPrefix(path, "model."); ok {
				d.Attribute(p.Path+"."+option, defaults.User, "named as "+path)
			}
		}
	}
}

// maxExplainedColumns limits the number of columns for which the reason for the inferred type is recorded.
const maxExplainedColumns = 200

// claim lets each kind of task (see package task) inspect the job's data, and take the job over if the data call for
// that task. A task may also reject a job whose layers would misinterpret the data.
func (r *resolver) claim(ctx context.Context) (*job.Spec, error) {
	return tasks.Claim(ctx, r.spec, r.root)
}
