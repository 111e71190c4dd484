package dataset

import (
	"context"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
)

// content identifies the data files of a spec by their names and contents, independent of the directory that they are
// in.
type content struct {
	key string // a cache key computed from the files' names and digests
	inventory.Listing
}

// content lists the data files of the spec and returns their identity. It takes the files' digests from the cache if it
// can, and otherwise computes them on all cores.
func (s *Spec) content(ctx context.Context, root string) (*content, error) {
	c := &content{Listing: inventory.Listing{Scope: s.Scope, Threads: s.Decoding.threads()}}
	e := core.NewEnv(root, s.Scope)
	var parts []string // the inputs of the cache key
	for _, set := range s.sets() {
		for _, name := range fileNames(set.Files) {
			progress.Report(ctx, "listing the files of "+name, 0, 0)
			paths, hidden, err := s.filesRead(ctx, e, set, name)
			if err != nil {
				return nil, err
			}
			parts = append(append(parts, set.Path), hidden...)
			for _, path := range paths {
				c.Add(inventory.Use{Field: set.Path, Name: within(e.Resolve(name), path)}, path)
			}
		}
	}

	if err := c.Hash(digest.With(ctx, s.Decoding.Cache)); err != nil {
		return nil, err
	}
	for _, f := range c.Files {
		for _, use := range f.Uses {
			parts = append(parts, use.Field+":"+use.Name)
		}
		parts = append(parts, f.SHA256)
	}
	c.key = datacache.Key("content", parts)
	return c, nil
}

// filesRead returns the paths of the files from which a split is read. For a folder of images it also returns the names
// of the hidden files. They are not read, but they affect the result, because the summary counts them.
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
		// The relative path is "." if the split is a single file, such as an archive.
		if _, ok := images.NameUnder(inner, set.Files.Under); ok || inner == "." {
			paths = append(paths, path)
		}
	}
	return paths, hidden, err
}

// within returns path relative to base, with forward slashes. If no relative path exists, it returns path itself.
func within(base, path string) string {
	if rel, err := filepath.Rel(base, path); err == nil {
		path = rel
	}
	return filepath.ToSlash(path)
}
