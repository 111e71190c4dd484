package prepare

import (
	"context"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Complete turns a job with "model: auto" into an ordinary job. It reads the training data once, and fills in the
// column types, splits, layers, loss, metrics and training settings that the job leaves open. The returned table
// profile is nil unless the data is a table that Complete has read.
//
// Other jobs are returned unchanged, except that the settings which they leave open are added to scale.adjust.
//
// The result depends only on the job and its data. docs/reference/defaults.md gives an overview.
func Complete(ctx context.Context, spec *job.Spec, root string) (*job.Spec, *profile.Table, error) {
	return resolve.Complete(ctx, spec, root)
}

// Downloads holds callbacks that report on downloads from the Hugging Face Hub. Each callback may be nil. The hub's
// URL, the access token and the cache directory come from the standard environment variables, such as HF_HOME.
type Downloads struct {
	// Progress is called repeatedly while a file is downloaded. total is -1 if the file's size is unknown.
	Progress func(file string, done, total int64)
	// Notice receives messages for the user, for example about a fallback to the cached copy of a model.
	Notice func(string)
	// Open, if not nil, provides the models that a job on a coordinator has not uploaded. It returns the model's pinned
	// reference and its files.
	Open func(context.Context, hub.Ref) (hub.Ref, fs.FS, error)
}

// Pin downloads the pretrained models of a job. It returns the job with all settings filled in that follow from the
// models' files: commit, checksum, configuration, output, mode and preprocessing. It also fills in the settings that
// the job inherits from the model in start.weights.
//
// Pin reads the training file, if it is available, only to detect tagged words and their tags. It downloads nothing if
// the job's file access is restricted by a Scope, as it is on a coordinator.
func Pin(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (*job.Spec, error) {
	return resolve.Pin(ctx, spec, root, resolve.Downloads(downloads))
}

// ModelKind returns the kind of a job's first pretrained model. It downloads only the configuration.
func ModelKind(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (pretrained.Kind, error) {
	return resolve.ModelKind(ctx, spec, root, resolve.Downloads(downloads))
}

// ModelClassifies reports whether a job's model can learn the classes of texts, and so is not a language model. The
// model is the job's first pretrained model or, without one, the model file that the job continues.
func ModelClassifies(ctx context.Context, spec *job.Spec, root string, downloads Downloads) (bool, error) {
	if len(spec.Pretrained) == 0 {
		old, err := startmodel.Read(spec, root)
		return old.Job == nil || old.Job.Data.Format == "csv", err
	}
	kind, err := ModelKind(ctx, spec, root, downloads)
	return kind != pretrained.LanguageModel, err
}

// ModelFiles lists the files that must be uploaded to a cluster for a job that [Pin] has returned. These are the files
// of its pretrained models, and the base model of its start weights. The result maps each path within the upload to the
// path on this machine, as Client.SendFiles expects.
func ModelFiles(spec *job.Spec, root string) (map[string]string, error) {
	return resolve.ModelFiles(spec, root)
}

// ReadData reads the data of a job that [Pin] has returned, and returns the manifests that describe the data. The
// manifests reuse the classes, vocabulary and scaling of the model that the job starts from. Unlike [Resolve], ReadData
// does not require the network to fit the data.
func ReadData(ctx context.Context, spec *job.Spec, root string) (dataset.Manifests, error) {
	return resolve.ReadData(ctx, spec, root)
}

// Resolve is like [New], but does not load the initial weights. The result has values for all settings that the job
// left open. A job that is resolved already gets no defaults.
func Resolve(ctx context.Context, spec *job.Spec, root string) (*Job, error) {
	r, err := resolve.Job(ctx, spec, root, fitVariant)
	if err != nil {
		return nil, err
	}
	j := r.Estimates.(*Job) // The resolver returns the Job that fitVariant built in the field Estimates.
	j.Root = root
	j.Data, j.Table = r.Summary, r.Table
	j.planned, j.resolution = r.Scaling, r.Resolution()
	j.prefixNote = r.PrefixNote

	j.isolate(r.Start)
	j.Data.Warnings = append(j.Data.Warnings, j.leaks(r.Start)...)
	j.Data.Warnings = append(j.Data.Warnings, j.shrunkTestSet()...)
	return j, nil
}

// fitVariant implements resolve.Fit. While the resolver chooses the job's settings, it calls fitVariant to build the
// network for each candidate.
func fitVariant(spec *job.Spec, data dataset.Manifests) (*resolve.Fitted, error) {
	j, err := fit(spec, "", data)
	if err != nil {
		return nil, err
	}
	return j.fitted(), nil
}

// fitted returns the description of the job that package resolve works with.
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
		MeanLengths: meanLengths(data.Train), Uneven: longestOverMean(data.Train, 0) > 1, PlannedRows: j.plannedRows,
	}
}

// PrecisionNote returns a message for the user if mixed precision was chosen or rejected automatically for the job.
// Otherwise it returns "".
func (j *Job) PrecisionNote() string { return resolve.PrecisionNote(j.Spec, j.Plan) }

// PrefixNote returns a message about the time that the job saves by computing a shared prompt only once per step. It
// returns "" if the job has no such prompt.
func (j *Job) PrefixNote() string { return j.prefixNote }

// ScaleNote returns a message about the settings that were chosen to suit the cluster that the job's "scale" field
// describes. It returns "" if the job has no such field, or if those settings had already been chosen earlier.
func (j *Job) ScaleNote() string { return j.planned.Note() }

// Comparison returns the times behind the speed-up in ScaleNote. It returns false if ScaleNote is empty.
func (j *Job) Comparison() (resolve.Comparison, bool) { return j.planned.Comparison() }

// Unplanned returns the job as it would be without its "scale" field, so that the costs of both can be compared. As
// with [Outline], the initial weights are not loaded. It returns nil if there is no such job, or if ScaleNote is empty.
func (j *Job) Unplanned() (*Job, error) {
	fitted := j.planned.Unplanned()
	if fitted == nil {
		return nil, nil
	}
	unplanned := fitted.Estimates.(*Job)
	unplanned.Root, unplanned.Data = j.Root, j.Data

	// Both jobs start from the same files. Verifying their checksums again would take long for a large model.
	return unplanned, unplanned.outlineShapes()
}
