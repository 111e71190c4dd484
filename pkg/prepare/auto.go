package prepare

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Complete turns a job with "model: auto" into an ordinary one: it reads the training data once,
// and fills in column types, splits, layers, loss, metrics and training as far as the job leaves
// them open. The table is nil unless one was read. Other jobs are returned as they are, except that
// scale.adjust gets the settings that a job leaves open.
//
// The result depends on the job and its data alone. docs/guides/tables.md states the rules.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	spec, err := withOpenSettings(spec)
	if err != nil || spec.Auto == nil {
		return spec, nil, err
	}
	ctx, end := parsecache.With(ctx)
	defer end()
	if spec, err = tasks.Claim(ctx, spec, root); err != nil {
		return nil, nil, err
	}
	a := &draft.AutoJob{Draft: draft.Draft{Spec: spec}, Root: root}
	if err := tasks.Of(spec).Complete(ctx, a); err != nil {
		return nil, nil, spec.Explain(err)
	}
	completed, err := a.Apply()
	if err == nil && spec.Start.Weights != "" {
		completed, err = adoptStart(ctx, a, spec)
	}
	return completed, a.Table, err
}

// object and list are the mappings and lists of a job file.
type (
	object = map[string]any
	list   = []any
)
