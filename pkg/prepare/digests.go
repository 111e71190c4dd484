package prepare

import (
	"context"
	"errors"
	"io/fs"

	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/weights"
)

// Digests returns a digest of each file or folder that a job names, under a key such as
// "data.train: t.csv". Two machines have the same bytes if their digests agree, whatever their data
// roots and platforms. Empty folders and what this machine lacks or may not open are left out.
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
		if errors.Is(err, fs.ErrNotExist) { // a folder or pattern without tables
			return nil
		}
		if err == nil && len(files) > 0 {
			digests[field+": "+name], err = scope.Digest(ctx, top, files)
		}
		return err
	}
	tensors := spec.Start
	tensors.Vocabulary = "" // it has a digest of its own
	err := add("start.weights", spec.Start.Weights, func() ([]string, error) { return weights.Files(&tensors, root) })
	err = errors.Join(err, add("start.vocabulary", spec.Start.Vocabulary, func() ([]string, error) {
		return []string{scope.Path(root, spec.Start.Vocabulary)}, nil
	}))
	for _, p := range spec.Pretrained { // the job itself has the checksums of their files
		if _, absent := fs.Stat(hub.LocateAdapted(scope, root, p.Model, p.Base), "config.json"); absent == nil && !spec.Start.Standalone {
			digests[p.Path+": "+p.Model] = p.SHA256
		}
	}
	for field, name := range spec.Data.Fields() {
		err = errors.Join(err, add(field, name, func() ([]string, error) { return spec.Data.FilesOf(ctx, root, field, name) }))
	}
	return digests, spec.Explain(err)
}
