package worker

import (
	"cmp"
	"context"
	"errors"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// files describes where a job's input files are on this worker, and which paths the job may read.
type files struct {
	root  string
	scope *pathscope.Scope
	close func() error
}

// filesOf returns the files that training needs: weights and tokenizers, and the data files if the job has no shards.
func (w *worker) filesOf(ctx context.Context, a *pb.Assignment) (*files, error) {
	if a.Shards == "" || !blobstore.IsID(a.DataRoot) {
		return w.allFiles(ctx, a)
	}
	paths := modelPaths(w.specOf(a))
	if len(paths) == 0 {
		return &files{"/", pathscope.None(), func() error { return nil }}, nil
	}
	return w.uploaded(ctx, a, paths)
}

// allFiles makes all input files of a job available, including its raw data files. They are either on this worker's
// file system already, or are fetched from the user's upload.
func (w *worker) allFiles(ctx context.Context, a *pb.Assignment) (*files, error) {
	if !blobstore.IsID(a.DataRoot) {
		scope, err := pathscope.ForNode(w.config.DataRoots, append([]string{w.config.DataDir, w.config.DataCache, w.config.Secure.Key}, w.config.Private...)...)
		if err != nil {
			return nil, err
		}
		index := digest.Index(cmp.Or(w.config.DataCache, w.disk.DataCache(0)))
		return &files{a.DataRoot, scope.WithIndex(index), func() error { return nil }}, nil
	}
	return w.uploaded(ctx, a, nil)
}

// uploaded fetches and opens the files that the user uploaded with the job. If paths is not empty, only the files at or
// below those paths are fetched.
func (w *worker) uploaded(ctx context.Context, a *pb.Assignment, paths []string) (*files, error) {
	tree, err := w.disk.OpenUpload(ctx, a, paths)
	if err != nil {
		return nil, local("data: %w", blobstore.Lost(w.specOf(a).Data.Name, err))
	}
	return &files{tree.Root, tree.Scope, tree.Close}, nil
}

// modelPaths returns the paths of the job's weights and tokenizers within the user's upload.
func modelPaths(spec *job.Spec) (paths []string) {
	for _, file := range spec.Start.Fields() {
		paths = append(paths, file)
	}
	if spec.Start.Weights != "" {
		paths = append(paths, delta.UploadDir)
	}
	for _, model := range spec.Models() {
		if ref, err := hub.ParseRef(model); err == nil {
			model = ref.UploadDir()
		}
		paths = append(paths, model)
	}
	return paths
}

// openDataError wraps an error from opening a job's data. If the files are missing on this worker, or the job may not
// read them, the error suggests uploading them. This can happen because the client skips the upload when a coordinator
// has files at the same path.
func openDataError(root string, err error) error {
	if !blobstore.IsID(root) && (errors.Is(err, fs.ErrNotExist) || errors.Is(err, pathscope.ErrOutside)) {
		return local("data: %w; if the files are not on every worker, upload them with `lockstep submit --upload always`", err)
	}
	return local("data: %w", err)
}

// specOf parses the job file in an assignment. If the file is invalid, specOf returns an empty spec; worker.fit reports
// the error later.
func (w *worker) specOf(a *pb.Assignment) *job.Spec {
	spec, err := job.Reader{Kinds: w.config.Kinds}.Decode("job", a.SpecYaml, nil)
	if err != nil {
		return &job.Spec{}
	}
	return spec
}
