package resolve

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// improvement describes which jobs gain from the numerics of an edition.
type improvement struct {
	edition int
	// mayAffect rules out jobs cheaply, before their network is built.
	mayAffect func(*job.Spec) bool
	// affects reports whether a job that was built in the edition computes anything differently than in the one before.
	affects func(*Fitted) bool
}

// improvements lists the editions that have changed the numerics, from newest to oldest. A new job gets the first one
// that affects it.
func improvements() []improvement {
	return []improvement{
		// Even a short job gets this edition. Otherwise more epochs could change its edition, and it could not be continued.
		{edition.FlushedState.Since(), func(*job.Spec) bool { return true }, func(*Fitted) bool { return true }},
		{edition.Int8Taps.Since(), mayQuantizeConvolutions, (*Fitted).hasTaps},
		{edition.OutlierChannels.Since(), isQuantized, (*Fitted).gainsFromEdition10},
	}
}

func isQuantized(spec *job.Spec) bool { return spec.Net.Int8 || spec.Net.Mixed }

func (j *Fitted) gainsFromEdition10() bool {
	pools := slices.ContainsFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind == "sequence_pool" })
	return j.Plan.HasOutlierChannels() || j.Spec.Net.Mixed && pools
}

// edition sets the job field "edition", the version of the numerics, of a new job.
func (r *resolver) edition(context.Context) (*job.Spec, error) {
	return r.withNeededEdition(edition.Newest), nil
}

// restoreEdition sets the edition of a resolved job from a file of releases 0.9 to 0.12, which left it out. The job gets
// what its release chose for it. This step reads stored data, so the improvements up to edition 14 must never change.
func (r *resolver) restoreEdition(context.Context) (*job.Spec, error) {
	record := defaults.Of(r.spec)
	if !record.LacksEdition {
		return r.spec, nil
	}

	record.LacksEdition = false
	newest := buildinfo.LevelOfRelease(record.Version.Release())
	return draft.WithRecord(r.withNeededEdition(newest), record), nil
}

// withNeededEdition returns the job in the oldest edition that computes it like the given one, unless the job states its
// edition. A job that gains nothing from newer numerics can then still run on the workers of the previous release.
func (r *resolver) withNeededEdition(newest int) *job.Spec {
	if r.spec.Has("edition") {
		return r.spec
	}

	for _, better := range improvements() {
		// State the edition even if a field implies a later one, because the normal form may drop that field.
		if better.edition > newest || !better.mayAffect(r.spec) {
			continue
		}

		// A job may be valid only in an older edition, for example if int8 suits none of its layers in this one. Any
		// other error appears again when the resolved job is fitted.
		if j, err := r.fitInEdition(better.edition); err == nil && better.affects(j) {
			return j.Spec
		}
	}
	return r.spec
}

func (r *resolver) fitInEdition(edition int) (*Fitted, error) {
	spec, err := r.spec.With(job.Setting{Path: "edition", Value: edition})
	if err != nil {
		return nil, err
	}
	return r.fit(spec, r.data)
}
