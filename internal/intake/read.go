package intake

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Head holds the few fields of a job that a coordinator needs in order to fetch the job's files.
type Head struct {
	Name       string
	Priority   int
	MinWorkers int
	// Labels is the job field workers.labels.
	Labels string
	// Dataset is the job field data.name, which refers to a named dataset.
	Dataset string
	// Data lists the files, folders and patterns of the job's splits.
	Data []string
	// Weights lists the weight files and pretrained models that the job starts from, keyed by job field.
	Weights map[string]string
	// Overrides replaces the overrides of the request. It is set only if the request lists its files in a pb.Upload
	// message.
	Overrides []string
	// AllMachines is true if the job sets scale.machines to "all". If Request.Cluster is set too, ScaleOverride is the
	// override that replaces "all" with the actual cluster, and ScaleNote explains that to the user.
	AllMachines              bool
	ScaleOverride, ScaleNote string
}

// Dataset is a version of a named dataset.
type Dataset struct {
	Ref   string
	Files []string
	// Unknown is set if the dataset does not exist. It holds the error message, which mentions the datasets that do
	// exist.
	Unknown string
}

// Read decodes the job file. If r.Dataset is set, it also checks that all of the job's files are available.
func (in *Intake) Read(ctx context.Context, r Request) (Head, error) {
	return readStep().call(ctx, in, in.quick, r)
}

func readStep() step[Head] { return step[Head]{"read", read} }

func read(_ context.Context, reader job.Reader, r Request) (Head, error) {
	spec, err := decode(reader, r.Job)
	if err != nil {
		return Head{}, err
	}
	h := Head{Name: spec.Name, Priority: spec.Priority, MinWorkers: spec.Workers.Min, Labels: spec.Workers.Labels, Dataset: spec.Data.Name, Data: spec.Data.Named(), AllMachines: spec.AllMachines()}
	if h.AllMachines && r.Cluster != nil {
		h.ScaleOverride, h.ScaleNote = resolve.ExpandMachines(spec, *r.Cluster)
	}
	// Do not rewrite the job yet if the upload only refers to a stored list of its files. The coordinator replaces that
	// reference with the list itself before it needs the rewritten job.
	if r.Job.Upload != nil && r.Job.Upload.List == nil {
		if h.Overrides, err = uploadOverrides(spec, r.Job); err != nil {
			return Head{}, err
		}
	}
	if models := modelsOf(spec); spec.Start.Weights != "" || len(models) > 0 {
		h.Weights = maps.Collect(spec.Start.Fields())
		maps.Copy(h.Weights, models)
	}
	if r.Dataset != nil {
		err = r.Dataset.serves(spec, h.Weights, blobstore.IsID(r.Job.DataRoot))
	}
	return h, err
}

// serves returns an error unless the dataset contains all data files of the job, and any starting weights were uploaded
// with the job.
func (d *Dataset) serves(spec *job.Spec, weights map[string]string, sent bool) error {
	if d.Unknown != "" {
		return spec.Explain(nn.Error{Path: "data.name", Msg: d.Unknown})
	}
	if err := filesWithin(spec, d.Ref, d.Files); err != nil || sent || len(weights) == 0 {
		return err
	}
	first := slices.Min(slices.Collect(maps.Keys(weights)))
	if spec.Start.Weights != "" {
		first = "start.weights"
	}
	return Missing(spec.Explain(nn.Error{Path: first, Msg: weights[first] + " was not uploaded. " +
		"A job that uses a dataset stored on the cluster (data.name) must upload its model files, " +
		"unless they are on the Hugging Face Hub and the coordinators run with --download-models"}))
}

// filesWithin returns an error if a job names files that its dataset does not have.
func filesWithin(spec *job.Spec, ref string, names []string) error {
	var wrong []error
	for field, name := range spec.Data.Fields() {
		name = path.Clean(pathscope.ToSlash(name))
		has := func(file string) bool { return inventory.Matches(name, file) }
		if name == "." || slices.ContainsFunc(names, has) {
			continue
		}
		known := slices.DeleteFunc(withFolders(names), func(n string) bool { return strings.HasPrefix(name, n+"/") })
		hint := cmp.Or(suggest.DidYouMean(name, known), "; it has "+suggest.Shortened(known))
		wrong = append(wrong, nn.Error{Path: field, Msg: fmt.Sprintf("the dataset %s does not contain %s%s", ref, name, hint)})
	}
	return spec.Explain(errors.Join(wrong...))
}

// withFolders returns roughly the first thousand of the given file names, together with their top-level folders. They
// are the candidates for a "did you mean" suggestion.
func withFolders(names []string) (all []string) {
	const maxNames = 1000 // Limits the candidates for a "did you mean" suggestion.
	for _, name := range names {
		if folder, _, ok := strings.Cut(name, "/"); ok && !slices.Contains(all, folder) {
			all = append(all, folder)
		}
		all = append(all, name)
		if len(all) >= maxNames {
			break
		}
	}
	return all
}
