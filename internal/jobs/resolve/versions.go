package resolve

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Text returns the YAML text of a job as it is sent to a cluster and stored there. The text ends with a comment that
// gives the job's version of the defaults, and says whether the job is resolved. Hashes are computed from
// Spec.Canonical, which lacks this comment.
func Text(spec *job.Spec) []byte {
	return defaults.Of(spec).AddTo(withoutVersionField(spec).Canonical())
}

// File returns the YAML text of a job as it is written to a file for users.
func File(spec *job.Spec) []byte { return jobtext.File(Text(spec)) }

// Versioned returns the job, annotated with the version of the defaults that resolving would use for it.
func Versioned(spec *job.Spec) *job.Spec { return newResolver(spec, "").spec }

// withoutVersionField removes the field version from the job's text. The version remains in the job's defaults.Record.
func withoutVersionField(spec *job.Spec) *job.Spec {
	spec, _ = without(spec, "version") // This cannot fail, because no other field depends on it.
	return spec
}

// WithVersion returns the job, annotated so that its unspecified settings get the given version of the defaults.
func WithVersion(spec *job.Spec, v defaults.Version) *job.Spec {
	record := defaults.Of(spec)
	record.Version = v
	return draft.WithRecord(spec, record)
}

// markOf returns the version of the defaults that applies to a job, and whether the job counts as already resolved. If
// the job states no version, both are guessed.
func markOf(spec *job.Spec) defaults.Mark {
	mark := defaults.Of(spec).Mark
	if mark.Version == 0 {
		return guessMark(spec)
	}
	if !spec.Pinned() { // The user has replaced the model in a resolved job, so it must be resolved again.
		mark.Resolved = false
	}
	if !mark.Resolved { // The client may be newer than this program, and ask for a version that is unknown here.
		mark.Version = min(mark.Version, defaults.Newest)
	}
	return mark
}

// dataRules sets data.rules, the version of the parsing rules, to the value for the job's version of the defaults. It
// omits the field if the job would get those rules anyway. The stage runs twice: before any data are read, and again
// when the job has inherited from its start model and has its final data format.
func (r *resolver) dataRules(ctx context.Context) (*job.Spec, error) {
	d := r.draft()
	implied, wanted := d.Data.Rules(), int(d.Defaults().DataRules)
	// If the job continues a model, do not move it to newer parsing rules. The model's weights were trained on data
	// parsed by the older rules.
	if d.Start.Weights != "" && (r.start == nil || wanted > implied) {
		return r.spec, nil
	}
	if implied == 0 || d.Has("data.rules") || defaults.Of(r.spec).EndsDefaults() {
		return r.spec, nil
	}

	// Workers of release 0.7 reject jobs with newer rules, so use those rules only if the data need them.
	if wanted > int(rules.Default) {
		needed := dataset.NeededRules(ctx, d.Data, r.root)
		// The data may need newer parsing rules than the job's version allows. The newest allowed rules would then read
		// these data just like the default rules, so use the default.
		if needed > wanted {
			needed = int(rules.Default)
		}
		wanted = needed
	}
	limited := d.Has("edition") && d.Edition == edition.First && wanted > int(rules.Default)
	if limited {
		wanted = int(rules.Default)
	}
	// Write the version of the parsing rules into the job if it was capped because the job asks for the oldest numerics
	// (edition.First). Normalizing the job may drop the field "edition", and the cap would then be lost.
	if implied != wanted || limited && d.Defaults().NormalForm {
		d.Set("data.rules", wanted)
	}
	return d.Apply()
}

// improvement describes which jobs gain from the numerics of an edition.
type improvement struct {
	edition int
	// mayAffect rules out jobs cheaply, before their network is built.
	mayAffect func(*job.Spec) bool
	// affects reports whether a job that was built in the edition computes anything differently than in the one before.
	affects func(*Fitted) bool
}

// improvements lists the editions that have changed the numerics, from newest to oldest.
func (r *resolver) improvements() []improvement {
	return []improvement{
		{edition.Int8Taps.Since(), mayQuantizeConvolutions, (*Fitted).hasTaps},
		{edition.OutlierChannels.Since(), isQuantized, r.gainsFromEdition10},
	}
}

func isQuantized(spec *job.Spec) bool { return spec.Net.Int8 || spec.Net.Mixed }

func (r *resolver) gainsFromEdition10(j *Fitted) bool {
	pools := slices.ContainsFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind == "sequence_pool" })
	return j.Plan.HasOutlierChannels() || r.defaults().SkipsUnreadPositions && j.Spec.Net.Mixed && pools
}

// edition sets the job field "edition", the version of the numerics. It chooses the oldest edition that computes the
// job like the newest edition of the job's version, so that a job which gains nothing keeps its hash and can still run
// on older workers.
func (r *resolver) edition(context.Context) (*job.Spec, error) {
	if r.spec.Has("edition") {
		return r.spec, nil
	}
	if defaults.Of(r.spec).EndsDefaults() || r.defaults().Edition == edition.First {
		return r.noteOldNumerics(), nil
	}

	for _, better := range r.improvements() {
		// The job's fields may already imply a later edition, which includes the improvement.
		if better.edition > r.defaults().Edition || better.edition < r.spec.Edition || !better.mayAffect(r.spec) {
			continue
		}

		// A job may be valid only in an older edition, for example if int8 suits none of its layers in this one. Any
		// other error appears again when the resolved job is fitted.
		if j, err := r.fitInEdition(better.edition); err == nil && better.affects(j) {
			return j.Spec, nil
		}
	}
	return r.spec, nil
}

func (r *resolver) fitInEdition(edition int) (*Fitted, error) {
	spec, err := r.spec.With(job.Setting{Path: "edition", Value: edition})
	if err != nil {
		return nil, err
	}
	return r.fit(spec, r.data)
}

// noteOldNumerics adds a note to a job that keeps the first edition of the numerics, if a later edition would make its
// int8 products more accurate by treating outlier channels separately.
func (r *resolver) noteOldNumerics() *job.Spec {
	d := r.draft()
	if d.Edition != edition.First || !isQuantized(d.Spec) {
		return r.spec
	}

	if j, err := r.fitInEdition(edition.OutlierChannels.Since()); err == nil && j.Plan.HasOutlierChannels() {
		d.Note("the job uses the int8 arithmetic of release 0.7, which also quantizes outlier channels and is less accurate for pretrained weights; " +
			"to use the current arithmetic, which changes the model's hash, use " + remedy.Set("version", defaults.Newest.Release()))
	}
	return d.Spec
}

// unnameFirstEdition removes the job field "edition" if it selects the oldest supported version of the numerics, as
// release 0.8 did. For jobs of later releases, resolver.normalize decides instead, and keeps the field where it has an
// effect.
func (r *resolver) unnameFirstEdition(context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.Has("edition") || d.Edition != edition.First || r.defaults().NormalForm {
		return r.spec, nil
	}

	d.Replace("edition", nil)
	return d.Apply()
}
