package prepare

import (
	"context"
	"errors"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/jobinput/weights"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Digests returns a digest of each file or folder that a job refers to, under a key such as "data.train: t.csv". If the
// digests of two machines match, the machines have the same bytes, regardless of their data roots and platforms. The
// result omits empty folders, and files that this machine does not have or is not allowed to open.
func Digests(ctx context.Context, spec *job.Spec, root string) (map[string]string, error) {
	ctx = digest.With(ctx, spec.Data.Decoding.Cache)
	digests, scope := map[string]string{}, spec.Data.Scope
	add := func(field, name string, list func() ([]string, error)) error {
		folder, _ := scope.Glob(root, name)
		top := scope.Path(root, folder)
		if _, err := scope.Stat(top); name == "" || err != nil {
			return nil
		}
		files, err := list()
		// The folder or glob pattern matches no table files, so there is nothing to hash.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && len(files) > 0 {
			digests[field+": "+name], err = scope.Digest(ctx, top, files)
		}
		return err
	}
	tensors := spec.Start
	tensors.Vocabulary = "" // The vocabulary file gets a separate digest below.
	err := add("start.weights", spec.Start.Weights, func() ([]string, error) { return weights.Files(&tensors, root) })
	err = errors.Join(err, add("start.vocabulary", spec.Start.Vocabulary, func() ([]string, error) {
		return []string{scope.Path(root, spec.Start.Vocabulary)}, nil
	}))
	// Pretrained models need not be hashed again. If a model is on this machine, report the checksum that the job
	// already contains.
	for _, p := range spec.Pretrained {
		if _, absent := fs.Stat(hub.LocateAdapted(scope, root, p.Model, p.Base), "config.json"); absent == nil && !spec.Start.Standalone {
			digests[p.Path+": "+p.Model] = p.SHA256
		}
	}
	for field, name := range spec.Data.Fields() {
		err = errors.Join(err, add(field, name, func() ([]string, error) { return spec.Data.FilesOf(ctx, root, field, name) }))
	}
	return digests, spec.Explain(err)
}
