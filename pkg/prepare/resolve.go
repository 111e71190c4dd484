package prepare

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/dataset/profile"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
)

// Complete turns a job with "model: auto" into an ordinary one: it reads the training data once,
// and fills in column types, splits, layers, loss, metrics and training as far as the job leaves
// them open. The table is nil unless one was read. Other jobs are returned as they are, except that
// scale.adjust gets the settings that a job leaves open.
//
// The result depends on the job and its data alone. docs/reference/defaults.md states the rules.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	return resolve.Complete(ctx, spec, root)
}

// Downloads reports on downloads from the Hugging Face Hub. Its functions may be nil. The hub,
// the token and the cache are those of the standard variables, such as HF_HOME.
type Downloads struct {
	// Progress is called often while a file arrives. total is -1 if it is unknown.
	Progress func(file string, done, total int64)
	// Notice receives sentences for the user, such as a fallback to the cache.
	Notice func(string)
}

// Pin downloads the pretrained models of a job, and returns the job with everything that follows
// from their files: commit, checksum, configuration, output, mode and preprocessing, and with what it
// inherits from its start model. It reads the training file, if it can, only to
// recognize tagged words and their tags.
// A job with a Scope, as on a coordinator, downloads nothing.
func Pin(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (*job.Spec, error) {
	return resolve.Pin(ctx, spec, root, resolve.Downloads(downloads))
}

// ModelKind returns the kind of a job's first pretrained model. It downloads only the configuration.
func ModelKind(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (pretrained.Kind, error) {
	return resolve.ModelKind(ctx, spec, root, resolve.Downloads(downloads))
}

// ModelFiles returns the files of a pinned job's pretrained models that a cluster needs, and the base of its start weights, for
// Client.SendFiles: a map from the path within the upload to the path on this machine.
func ModelFiles(spec *job.Spec, root string) (map[string]string, error) {
	return resolve.ModelFiles(spec, root)
}

// ReadData returns the manifests of a pinned job, with the classes, words and scales that it keeps from
// the model that it starts from. Unlike Resolve, it does not require the job to fit its data.
func ReadData(ctx context.Context, spec *job.Spec, root string) (dataset.Manifests, error) {
	return resolve.ReadData(ctx, spec, root)
}

// Resolve is New without loading the weights to start from. The Spec of the result has every
// setting that a job with pretrained models leaves open.
func Resolve(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	r, err := resolve.Job(ctx, spec, root, fitVariant)
	if err != nil {
		return nil, err
	}
	j := r.Estimates.(*Job) // from fitVariant
	j.Root = root
	j.Data, j.Table = r.Summary, r.Table
	j.planned, j.resolution = r.Scaling, r.Resolution()

	j.isolate(r.Start)
	j.Data.Warnings = append(j.Data.Warnings, j.leaks(r.Start)...)
	return j, nil
}

// fitVariant implements resolve.Fit.
func fitVariant(spec *job.Spec, data dataset.Manifests) (*resolve.Fitted, error) {
	j, err := fit(spec, "", data)
	if err != nil {
		return nil, err
	}
	return j.fitted(), nil
}

// fitted describes the job to the resolver.
func (j *Job) fitted() *resolve.Fitted {
	data := dataset.Manifests{Train: j.Train.Manifest}
	if j.Test != nil {
		data.Test = j.Test.Manifest
	}
	if j.Validation != nil {
		data.Validation = j.Validation.Manifest
	}
	return &resolve.Fitted{
		Spec: j.Spec, Plan: j.Plan, Data: data, Sampler: j.Train.Dealer, Estimates: j, Fit: fitVariant,
		FeatureBytes: j.featureBytes(), CanScale: j.scaling().CanScale(),
		MeanLengths: meanLengths(data.Train), Uneven: longestOverMean(data.Train) > 1,
	}
}

// PrecisionNote says that resolving has chosen mixed precision, or has refused it; otherwise it is "".
func (j *Job) PrecisionNote() string { return resolve.PrecisionNote(j.Spec, j.Plan) }

// ScaleNote says what the field scale has chosen; "" if the job has none, or was planned before.
func (j *Job) ScaleNote() string { return j.planned.Note() }

// SuggestScale returns a note with the value of scale that would finish the job much sooner on a cluster, or
// nil. given is the job as the user wrote it; cluster may be nil.
func (j *Job) SuggestScale(given *job.Spec, cluster *job.Scale) []string {
	return j.fitted().SuggestScale(given, cluster)
}
