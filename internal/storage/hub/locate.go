package hub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Pinned reports whether the revision is a commit hash rather than a branch or tag.
func (r Ref) Pinned() bool { return hashPattern.MatchString(r.Revision) }

// UploadDir returns the directory in which a pinned model is placed within a job's upload. The path does not depend on
// the location of the local cache.
func (r Ref) UploadDir() string {
	return "/" + filekind.UploadedModels + "/" + r.Repo + "/" + r.Revision
}

// ErrNotUploaded means that a job's upload lacks a model. The user must upload it, or a coordinator must download it.
var ErrNotUploaded = errors.New("is not in the upload")

// Uploaded pins a reference to the commit of the model that is in a job's upload. A cluster does not ask the hub which
// commit a branch refers to, so a branch or tag stands for the only commit that was uploaded.
func Uploaded(scope *pathscope.Scope, ref Ref) (Ref, error) {
	var commits []string
	if scope.Sent() {
		entries, _ := os.ReadDir(scope.Path("/", Ref{Repo: ref.Repo}.UploadDir())) // The folder is missing if there is no commit.
		for _, e := range entries {
			if hashPattern.MatchString(e.Name()) && (!ref.Pinned() || e.Name() == ref.Revision) {
				commits = append(commits, e.Name())
			}
		}
	}

	switch len(commits) {
	case 0:
		return ref, fmt.Errorf("the model %s %w. Upload the model's files with the job, as `lockstep submit` does, under names such as "+
			"hf://%s@COMMIT/config.json. Alternatively, the operator can let the coordinators download public models with --download-models",
			ref, ErrNotUploaded, ref.Repo)
	case 1:
		return Ref{Repo: ref.Repo, Revision: commits[0]}, nil
	}
	return ref, fmt.Errorf("the upload has several revisions (%s) of the model %s; choose one in the job, as in hf://%[2]s@COMMIT",
		strings.Join(commits, " and "), ref.Repo)
}

// Folder is an fs.FS with the files of a model that a job refers to.
type Folder struct {
	Dir   string
	scope *pathscope.Scope
}

// Locate returns the directory of a model, given either a path from a job file or a pinned hf:// reference. A reference
// is looked up in the job's upload or, if the job has no upload, in the local cache. Locate never downloads anything.
func Locate(scope *pathscope.Scope, root, model string) Folder {
	ref, err := ParseRef(model)
	switch {
	case err != nil:
		return Folder{scope.Path(root, model), scope}
	case scope.Sent():
		return Folder{scope.Path(root, ref.UploadDir()), scope}
	}
	cache, _ := filepath.Abs(ConfigFromEnv(os.Getenv).CacheDir) // Ignore the error: Open will then simply find no files.
	return Folder{newRepoCache(cache, ref.Repo).snapshot(ref.Revision), scope}
}

// Open implements fs.FS. It follows symbolic links as long as they lead to files that the job may read, because a
// model's directory in the Hugging Face cache consists of such links.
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
	return Fetching(func(name string) (string, error) { return s.Fetch(ctx, name) })
}

// Fetching returns a file system that calls fetch for the local path of each file that is opened.
func Fetching(fetch func(name string) (path string, err error)) fs.FS {
	return openFunc(func(name string) (fs.File, error) {
		path, err := fetch(name)
		if err != nil {
			return nil, err
		}
		return os.Open(path)
	})
}

type openFunc func(name string) (fs.File, error)

// Open implements fs.FS.
func (f openFunc) Open(name string) (fs.File, error) { return f(name) }

// Overlay returns a file system with an adapter's files layered over those of its base model. As in PEFT, config.json
// always comes from the base model.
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

// HasVocabulary reports whether a model directory contains tokenizer files. An adapter without them uses its base
// model's tokenizer.
func HasVocabulary(files fs.FS) bool {
	return slices.ContainsFunc([]string{"tokenizer.json", "vocab.txt", "vocab.json"}, func(name string) bool {
		_, err := fs.Stat(files, name)
		// Treat any error other than a missing file as if the file existed, so that reading it later reports the error.
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// LocateAdapted is like [Locate], but also supports adapters. If base is not empty, model is an adapter, and its files
// are layered over those of the base model.
func LocateAdapted(scope *pathscope.Scope, root, model, base string) fs.FS {
	if base == "" {
		return Locate(scope, root, model)
	}
	return Overlay(Locate(scope, root, model), Locate(scope, root, base))
}
