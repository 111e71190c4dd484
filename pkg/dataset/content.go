package dataset

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/parsecache"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/images"
)

// content identifies the data files of a spec, wherever they lie.
type content struct {
	key   string // of the names and the bytes of the files
	files []hashedFile
	scope *pathscope.Scope
	began time.Time
}

type hashedFile struct {
	path string
	info fs.FileInfo
	sum  string
}

// content hashes the data files, on all cores.
func (s *Spec) content(ctx context.Context, root string) (*content, error) {
	c := &content{scope: s.Scope, began: time.Now()}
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
	if err := c.hash(ctx, s.Decoding.threads()); err != nil {
		return nil, err
	}
	sums := make([]string, len(uses))
	for i, file := range uses {
		sums[i] = c.files[file].sum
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

func (c *content) hash(ctx context.Context, threads int) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(threads)
	const doing = "hashing the data files"
	progress.Report(ctx, doing, 0, 0)
	var done atomic.Int64
	for i := range c.files {
		g.Go(func() (err error) {
			if c.files[i], err = c.hashFile(ctx, c.files[i].path); len(c.files) > threads {
				progress.Report(ctx, doing, done.Add(1), int64(len(c.files)))
			}
			return err
		})
	}
	return g.Wait()
}

func (c *content) hashFile(ctx context.Context, path string) (h hashedFile, err error) {
	h.path = path
	if err := ctx.Err(); err != nil {
		return h, err
	}
	f, err := c.scope.Open(path)
	if err != nil {
		return h, err
	}
	defer f.Close() // opened for reading only
	if h.info, err = f.Stat(); err != nil {
		return h, err
	}
	if h.sum = c.scope.KnownHash(path); h.sum == "" {
		h.sum, err = parsecache.Hash(ctx, f)
	}
	return h, err
}

// unchanged reports whether the files are still those that were hashed, so that what was read from
// them meanwhile may be stored under the key.
func (c *content) unchanged(ctx context.Context) bool {
	if c.scope.Sent() { // the blob store changes only their times
		return true
	}
	for _, f := range c.files {
		progress.Advance(ctx)
		info, err := c.scope.Stat(f.path)
		if err != nil || !os.SameFile(info, f.info) || info.Size() != f.info.Size() {
			return false
		}
		if info.ModTime().Equal(f.info.ModTime()) && c.began.Sub(info.ModTime()) > parsecache.TimeResolution {
			continue
		}
		if again, err := c.hashFile(ctx, f.path); err != nil || again.sum != f.sum {
			return false
		}
	}
	return true
}
