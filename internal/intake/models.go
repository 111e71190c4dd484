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

// FetchModels has the [Downloader] of ctx download the job's models from the Hub, except those that are in its upload.
//
// Workers can get those models only as part of an upload, and a job reads either an upload or local files. If a model
// was downloaded for a job on local files, FetchModels therefore returns these files, so that they can be uploaded too.
func (in *Intake) FetchModels(ctx context.Context, r Request) (local []blobstore.Entry, err error) {
	return fetchModelsStep().call(ctx, in, in.downloads, r)
}

func fetchModelsStep() step[[]blobstore.Entry] {
	return step[[]blobstore.Entry]{"fetch-models", fetchModels}
}

func fetchModels(ctx context.Context, reader job.Reader, r Request) (_ []blobstore.Entry, err error) {
	reader.Decoding.Cache, reader.Decoding.Threads = r.Cache, r.Threads
	if reader.Scope, err = r.Files.scope(r.Cache); err != nil {
		return nil, err
	}
	spec, err := decode(reader, r.Job)
	if err != nil {
		return nil, err
	}

	usedHub := false
	downloads := resolve.Downloads{Open: func(ctx context.Context, ref hub.Ref) (hub.Ref, fs.FS, error) {
		usedHub = true
		return openInParent(ctx, ref)
	}}
	root, models := cmp.Or(r.Job.DataRoot, "/"), modelsOf(spec)
	var modelFiles []string
	for _, field := range slices.Sorted(maps.Keys(models)) {
		local, err := resolve.FetchModel(ctx, spec, root, models[field], downloads)
		if err != nil {
			return nil, spec.Explain(nn.Error{Path: field, Msg: err.Error()})
		}
		modelFiles = append(modelFiles, local...)
	}

	if !usedHub || reader.Scope.Sent() {
		return nil, nil
	}
	return localEntries(ctx, spec, root, modelFiles)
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
