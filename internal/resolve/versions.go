package resolve

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Text returns a job as a file that keeps its version of the defaults, and says whether it is resolved.
// Hashes are taken of Spec.Canonical, which lacks that mark.
func Text(spec *job.Spec) []byte { return defaults.Of(spec).AddTo(spec.Canonical()) }

// WithVersion returns a job that gets a version of the defaults for what it still leaves open.
func WithVersion(spec *job.Spec, v defaults.Version) *job.Spec {
	record := defaults.Of(spec)
	record.Version = v
	return draft.WithRecord(spec, record)
}

// markOf returns the mark by which a job is resolved.
func markOf(spec *job.Spec) defaults.Mark {
	mark := defaults.Of(spec).Mark
	if mark.Version == 0 {
		return guessMark(spec)
	}
	if !spec.Pinned() { // the user has given a resolved job another model
		mark.Resolved = false
	}
	if !mark.Resolved { // the client may be of a later release
		mark.Version = min(mark.Version, defaults.Newest)
	}
	return mark
}

// dataRules names the rules of the job's defaults, unless it has those anyway. It runs before any data are read, and
// again once the job has inherited its rules and has its final format.
func (r *resolver) dataRules(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	implied, wanted := d.Data.Rules(), int(d.Defaults().DataRules)
	if d.Start.Weights != "" && (r.start == nil || wanted > implied) { // those weights were not fitted to newer rules
		return r.spec, nil
	}
	if implied == 0 || d.Has("data.rules") || defaults.Of(r.spec).Resolved {
		return r.spec, nil
	}

	if d.Has("edition") && d.Edition == edition.First {
		wanted = min(wanted, int(rules.Default))
	}
	if wanted > int(rules.Default) { // workers of release 0.7 refuse such a job
		wanted = min(wanted, dataset.NeededRules(ctx, d.Data, r.root))
	}
	if implied != wanted {
		d.Set("data.rules", wanted)
	}
	return d.Apply()
}

// edition gives a new job the edition of outlier channels, if it would have any.
func (r *resolver) edition(context.Context) (*job.Spec, error) {
	d := r.draft()
	if d.Has("edition") || defaults.Of(r.spec).Resolved || !r.defaults().OutlierChannels || !d.Net.Int8 && !d.Net.Mixed {
		return r.spec, nil
	}

	d.Set("edition", edition.OutlierChannels.Since())
	spec, err := d.Apply()
	if err != nil {
		return nil, err
	}
	j, err := r.fit(spec, r.data)
	if err != nil {
		return nil, err
	}
	if !j.Plan.HasOutlierChannels() {
		return r.spec, nil
	}
	return spec, nil
}

// unnameFirstEdition removes the field if it names the first edition, because workers of release 0.7 do not know it.
func (r *resolver) unnameFirstEdition(context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.Has("edition") || d.Edition != edition.First {
		return r.spec, nil
	}

	d.Replace("edition", nil)
	return d.Apply()
}
