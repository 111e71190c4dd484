package resolve

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/base/jobtext"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Text returns a job as a cluster gets and stores it, with a mark that has its version and says whether it is resolved.
// Hashes are taken of Spec.Canonical, which lacks that mark.
func Text(spec *job.Spec) []byte {
	return defaults.Of(spec).AddTo(withoutVersionField(spec).Canonical())
}

// File returns a job as a file for users.
func File(spec *job.Spec) []byte { return jobtext.File(Text(spec)) }

// Versioned returns a job whose record has the version that resolving gives it.
func Versioned(spec *job.Spec) *job.Spec { return newResolver(spec, "").spec }

// withoutVersionField returns a job that has its version only in its record.
func withoutVersionField(spec *job.Spec) *job.Spec {
	spec, _ = without(spec, "version") // no other field depends on it
	return spec
}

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
	if implied == 0 || d.Has("data.rules") || defaults.Of(r.spec).EndsDefaults() {
		return r.spec, nil
	}

	if wanted > int(rules.Default) { // workers of release 0.7 refuse such a job
		needed := dataset.NeededRules(ctx, d.Data, r.root)
		if needed > wanted { // the rules between change nothing for these data
			needed = int(rules.Default)
		}
		wanted = needed
	}
	limited := d.Has("edition") && d.Edition == edition.First && wanted > int(rules.Default)
	if limited {
		wanted = int(rules.Default)
	}
	if implied != wanted || limited && d.Defaults().NormalForm { // that form may leave out the edition
		d.Set("data.rules", wanted)
	}
	return d.Apply()
}

// edition gives a job the edition of its version, if a lower one would compute it differently.
func (r *resolver) edition(context.Context) (*job.Spec, error) {
	if r.spec.Has("edition") || r.spec.Edition > edition.OutlierChannels.Since() || !r.spec.Net.Int8 && !r.spec.Net.Mixed {
		return r.spec, nil
	}
	if defaults.Of(r.spec).EndsDefaults() || r.defaults().Edition == edition.First {
		return r.noteOldNumerics(), nil
	}

	j, err := r.fitInEdition(r.defaults().Edition)
	if err != nil {
		return nil, err
	}
	pools := slices.ContainsFunc(j.Plan.Table(), func(layer nn.Row) bool { return layer.Kind == "sequence_pool" })
	if j.Plan.HasOutlierChannels() || r.defaults().SkipsUnreadPositions && j.Spec.Net.Mixed && pools {
		return j.Spec, nil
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

// noteOldNumerics warns a job that keeps the first edition, if a later one would give it outlier channels.
func (r *resolver) noteOldNumerics() *job.Spec {
	d := r.draft()
	if d.Edition != edition.First {
		return r.spec
	}

	if j, err := r.fitInEdition(edition.OutlierChannels.Since()); err == nil && j.Plan.HasOutlierChannels() {
		d.Note("the job keeps the int8 products of release 0.7, which round outlier channels too, and are less accurate for pretrained weights; " +
			"for today's, and another hash, use " + remedy.Set("version", defaults.Newest.Release()))
	}
	return d.Spec
}

// unnameFirstEdition removes the field if it names the first edition, as release 0.8 did. The normal form keeps it where it has an effect.
func (r *resolver) unnameFirstEdition(context.Context) (*job.Spec, error) {
	d := r.draft()
	if !d.Has("edition") || d.Edition != edition.First || r.defaults().NormalForm {
		return r.spec, nil
	}

	d.Replace("edition", nil)
	return d.Apply()
}
