package intake

import (
	"cmp"
	"context"
	"io/fs"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// LacksModels reports whether a job needs a model from the Hub that is not in its upload. That may also be the base model
// of an adapter, which only the adapter's files name.
func (in *Intake) LacksModels(ctx context.Context, r Request) (bool, error) {
	return lacksModelsStep().call(ctx, in, in.lookups, r)
}

func lacksModelsStep() step[bool] { return step[bool]{"lacks-models", lacksModels} }

// lacksModels ignores all faults of the job, because Check reports them better.
func lacksModels(ctx context.Context, reader job.Reader, r Request) (lacks bool, _ error) {
	spec, err := decodeWithFiles(reader, r)
	if err != nil {
		return false, nil
	}

	downloads := resolve.Downloads{Open: func(_ context.Context, ref hub.Ref) (hub.Ref, fs.FS, error) {
		lacks = true
		return ref, nil, hub.ErrNotUploaded
	}}
	for _, model := range modelsOf(spec) {
		_, _ = resolve.FetchModel(ctx, spec, cmp.Or(r.Job.DataRoot, "/"), model, downloads)
	}
	return lacks, nil
}

// FetchModels has the [Downloader] of ctx download the job's models from the Hub, except those that are in its upload.
//
// Workers can get those models only as part of an upload, and a job reads either an upload or local files. For a job on
// local files, FetchModels therefore returns these files, so that they can be uploaded too.
func (in *Intake) FetchModels(ctx context.Context, r Request) (local []blobstore.Entry, err error) {
	return fetchModelsStep().call(ctx, in, in.downloads, r)
}

func fetchModelsStep() step[[]blobstore.Entry] {
	return step[[]blobstore.Entry]{"fetch-models", fetchModels}
}

func fetchModels(ctx context.Context, reader job.Reader, r Request) ([]blobstore.Entry, error) {
	spec, err := decodeWithFiles(reader, r)
	if err != nil {
		return nil, err
	}

	root, models := cmp.Or(r.Job.DataRoot, "/"), modelsOf(spec)
	var modelFiles []string
	for _, field := range slices.Sorted(maps.Keys(models)) {
		local, err := resolve.FetchModel(ctx, spec, root, models[field], resolve.Downloads{Open: openInParent})
		if err != nil {
			return nil, spec.Explain(nn.Error{Path: field, Msg: err.Error()})
		}
		modelFiles = append(modelFiles, local...)
	}

	if spec.Start.Scope.Sent() {
		return nil, nil
	}
	return localEntries(ctx, spec, root, modelFiles)
}

// decodeWithFiles decodes the request's job, and lets it read the files that the request allows.
func decodeWithFiles(reader job.Reader, r Request) (_ *job.Spec, err error) {
	reader.Decoding.Cache, reader.Decoding.Threads = r.Cache, r.Threads
	if reader.Scope, err = r.Files.scope(r.Cache); err != nil {
		return nil, err
	}
	return decode(reader, r.Job)
}

// localEntries hashes the files that a job reads on this machine, which include the given files of its models.
func localEntries(ctx context.Context, spec *job.Spec, root string, modelFiles []string) (entries []blobstore.Entry, err error) {
	// A table may refer to images, which are known only once its column types are.
	if spec.Data.Name == "" {
		if spec, _, err = resolve.CompleteWith(ctx, spec, root, resolve.Downloads{Open: openInParent}); err != nil {
			return nil, err
		}
	}
	files, err := prepare.LocalFiles(ctx, spec, root)
	if err != nil {
		return nil, err
	}
	files.Add(inventory.Use{Field: "model"}, modelFiles...)

	files.Scope, files.Threads = spec.Data.Scope, spec.Data.Decoding.Threads
	err = files.Hash(ctx)
	for _, f := range files.Files {
		entries = append(entries, blobstore.Entry{Path: f.Path, File: blobstore.File{SHA256: f.SHA256, Size: f.Size}})
	}
	return entries, err
}
