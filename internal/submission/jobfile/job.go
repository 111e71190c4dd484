package jobfile

import (
	"context"
	"io"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Job is a job on its way through a command. Resolving a job reads all of its data, and several steps of a command may
// need the result. They share one Job, which does that work when the first of them asks for it.
//
// A Job is not safe for concurrent use.
type Job struct {
	Spec *job.Spec
	Root string // Root is the directory against which the job's relative paths are resolved.
	// Resolved is the result of Resolve. It is nil until that has succeeded.
	Resolved *prepare.Job
}

// Resolve returns the job with its data and all of its defaults, but without its initial weights.
func (j *Job) Resolve(ctx context.Context) (*prepare.Job, error) {
	if j.Resolved == nil {
		resolved, err := prepare.Resolve(ctx, j.Spec, j.Root)
		if err != nil {
			return nil, usererr.Usage(err)
		}
		j.Resolved = resolved
	}
	return j.Resolved, nil
}

// Complete returns the job with all automatically chosen settings filled in. These are the settings that follow from
// "model: auto", from pretrained models, from the Muon optimizer and from the scale section. Complete resolves the job
// only if some of them depend on its data.
func (j *Job) Complete(ctx context.Context, warn io.Writer) (*job.Spec, error) {
	spec, _, err := prepare.Complete(ctx, j.Spec, j.Root)
	if err != nil {
		return nil, usererr.Usage(err)
	}
	if spec, err = Pin(ctx, spec, j.Root, warn); err != nil {
		return nil, err
	}
	j.Spec = spec // Keep these settings, so that Resolve need not choose them again.
	if !resolve.NeedsData(spec) {
		return spec, nil
	}

	resolved, err := j.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	return resolved.Spec, nil
}
