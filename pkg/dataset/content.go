package dataset

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
)

// content identifies the data files of a spec, wherever they lie.
type content struct {
	key     string // of the names and the bytes of the files
	files   []hashedFile
	scope   *pathscope.Scope
	threads int
}

type hashedFile struct {
	path string
	digest.File
}

// content finds or computes the digests of the data files, on all cores.
func (s *Spec) content(ctx context.Context, root string) (*content, error) {
	c := &content{scope: s.Scope, threads: s.Decoding.threads()}
	e := core.NewEnv(root, s.Scope)
	var names []string
	index := map[string]int{} // in c.files, by path
	var uses []int            // the files in the order of names
	for _, set := range s.sets() {
		for _, name := range fileNames(set.Files) {
			progress.Report(ctx, "listing the files of "+name, 0, 0)
			paths, hidden, err := s.filesRead(ctx, e, set, name)
			if err != nil {
				return nil, err
			}
			names = append(append(names, set.Path), hidden...)
			for _, path := range paths {
				if _, ok := index[path]; !ok {
					index[path], c.files = len(c.files), append(c.files, hashedFile{path: path})
				}
				names, uses = append(names, within(e.Resolve(name), path)), append(uses, index[path])
			}
		}
	}
	if err := c.hash(digest.With(ctx, s.Decoding.Cache)); err != nil {
		return nil, err
	}
	sums := make([]string, len(uses))
	for i, file := range uses {
		sums[i] = c.files[file].SHA256
	}
	c.key = datacache.Key("content", names, sums)
	return c, nil
}

// filesRead returns the paths of the files that a split is read from. Of a folder of images it also
// returns the hidden names, which the summary counts.
func (s *Spec) filesRead(ctx context.Context, e *core.Env, set core.Split, name string) (paths, hidden []string, err error) {
	ignoredUnder := s.hooks().Ignored
	if ignoredUnder == nil {
		paths, err = s.filesOf(ctx, e, set, name)
		return paths, nil, err
	}
	if paths, err = s.parts(ctx, e, set); paths != nil || err != nil {
		return paths, nil, err
	}

	ignored := ignoredUnder(set.Files.Under)
	all, err := filesAt(ctx, e, set, name, func(name string) bool {
		if ignored(name) {
			hidden = append(hidden, name)
		}
		return ignored(name)
	})
	for _, path := range all {
		inner := within(e.Resolve(name), path)
		if _, ok := images.NameUnder(inner, set.Files.Under); ok || inner == "." { // "." is an archive
			paths = append(paths, path)
		}
	}
	return paths, hidden, err
}

// within returns a path relative to base, if it has such a form.
func within(base, path string) string {
	if rel, err := filepath.Rel(base, path); err == nil {
		path = rel
	}
	return filepath.ToSlash(path)
}

// each calls do with every file, on all threads.
func (c *content) each(ctx context.Context, doing string, do func(context.Context, *hashedFile) error) error {
	progress.Report(ctx, doing, 0, 0)
	var done atomic.Int64
	return digest.Each(ctx, len(c.files), c.threads, func(ctx context.Context, i int) error {
		if len(c.files) > c.threads {
			defer func() { progress.Report(ctx, doing, done.Add(1), int64(len(c.files))) }()
		}
		return do(ctx, &c.files[i])
	})
}

func (c *content) hash(ctx context.Context) error {
	return c.each(ctx, "hashing the data files", func(ctx context.Context, f *hashedFile) (err error) {
		f.File, err = c.scope.DigestOf(ctx, f.path)
		return err
	})
}

// verify returns an error if the files are an upload, and one is damaged.
func (c *content) verify(ctx context.Context) error {
	if !c.scope.Sent() {
		return nil
	}
	return c.each(ctx, "verifying the data files", func(ctx context.Context, f *hashedFile) error { return c.scope.Verify(ctx, f.path) })
}

// unchanged reports whether the files are still those that were hashed, so that what was read from
// them meanwhile may be stored under the key.
func (c *content) unchanged(ctx context.Context) bool {
	return digest.Each(ctx, len(c.files), c.threads, func(ctx context.Context, i int) error {
		progress.Advance(ctx)
		if !c.scope.Unchanged(ctx, c.files[i].path, c.files[i].File) {
			return errors.New("changed")
		}
		return nil
	}) == nil
}
