package hub

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Pinned reports whether the revision is a commit.
func (r Ref) Pinned() bool { return hashPattern.MatchString(r.Revision) }

// UploadDir returns the folder of a pinned model among the files that are uploaded with a job. It
// does not depend on the cache that they came from.
func (r Ref) UploadDir() string { return "/@@hub/" + r.Repo + "/" + r.Revision }

// Folder holds the files of a model that a job names. It is an fs.FS.
type Folder struct {
	Dir   string
	scope *pathscope.Scope
}

// Locate returns the folder of a model: a path of the job, or a pinned reference. That is found in
// the job's upload or, without one, in this process's cache. Locate downloads nothing.
func Locate(scope *pathscope.Scope, root, model string) Folder {
	ref, err := ParseRef(model)
	switch {
	case err != nil:
		return Folder{scope.Path(root, model), scope}
	case scope.Sent():
		return Folder{scope.Path(root, ref.UploadDir()), scope}
	}
	cache, _ := filepath.Abs(ConfigFromEnv(os.Getenv).CacheDir) // on failure, Open finds nothing
	return Folder{newRepoCache(cache, ref.Repo).snapshot(ref.Revision), scope}
}

// Open implements fs.FS. It follows links as far as the scope allows, as snapshots consist of links.
func (f Folder) Open(name string) (fs.File, error) {
	if !localName(name) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrInvalid}
	}
	file, err := f.scope.Open(filepath.Join(f.Dir, name))
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() && !info.IsDir() {
		return nil, errors.Join(&fs.PathError{Op: "open", Path: name, Err: cmp.Or(err, errors.New("not a regular file"))}, file.Close())
	}
	return file, nil
}

// Hasher implements [pathscope.Scope.Hasher] for files of the folder.
func (f Folder) Hasher(names ...string) (content io.Writer, sum func() (string, error)) {
	return f.scope.Hasher(f.paths(names)...)
}

// KnownHash implements [pathscope.Scope.KnownHash] for files of the folder.
func (f Folder) KnownHash(names ...string) string { return f.scope.KnownHash(f.paths(names)...) }

func (f Folder) paths(names []string) []string {
	paths := make([]string, len(names))
	for i, name := range names {
		paths[i] = filepath.Join(f.Dir, name)
	}
	return paths
}

// FS returns the files of the snapshot. Opening one downloads it, unless it is cached.
func (s Snapshot) FS(ctx context.Context) fs.FS {
	return openFunc(func(name string) (fs.File, error) {
		path, err := s.Fetch(ctx, name)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	})
}

type openFunc func(name string) (fs.File, error)

// Open implements fs.FS.
func (f openFunc) Open(name string) (fs.File, error) { return f(name) }

// Overlay returns the files of an adapter, and those of its base model that it lacks. As in PEFT, config.json is always the base model's.
func Overlay(adapter, base fs.FS) fs.FS {
	return openFunc(func(name string) (fs.File, error) {
		if name == "config.json" {
			return base.Open(name)
		}
		file, err := adapter.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return base.Open(name)
		}
		return file, err
	})
}

// HasVocabulary reports whether a folder has a tokenizer. An adapter without one uses that of its base model.
func HasVocabulary(files fs.FS) bool {
	return slices.ContainsFunc([]string{"tokenizer.json", "vocab.txt", "vocab.json"}, func(name string) bool {
		_, err := fs.Stat(files, name)
		return !errors.Is(err, fs.ErrNotExist) // reading it reports other errors
	})
}

// LocateAdapted is Locate for a model that may be an adapter, whose folder is laid over that of its base model. base is "" for others.
func LocateAdapted(scope *pathscope.Scope, root, model, base string) fs.FS {
	if base == "" {
		return Locate(scope, root, model)
	}
	return Overlay(Locate(scope, root, model), Locate(scope, root, base))
}
