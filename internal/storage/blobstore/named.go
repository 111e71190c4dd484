package blobstore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A named dataset is a set of files that a user has registered under a name with `lockstep data add`. It is stored as a
// file list whose root is pathscope.DataRoot(name).

// PackNamed hashes local files, and returns an upload that stores them as a named dataset. The files map goes from each
// slash-separated path within the dataset to the local path. progress is called with the number of bytes hashed so far
// and the total.
func PackNamed(ctx context.Context, name string, files map[string]string, progress func(done, all int64)) (*Upload, error) {
	if _, err := pathscope.ParseName(name); err != nil {
		return nil, err
	}
	root := pathscope.DataRoot(name)
	within := make(map[string]string, len(files))
	for to, file := range files {
		at := path.Join(root, to)
		if !isPath(at) || !strings.HasPrefix(at, root+"/") {
			return nil, fmt.Errorf("%s cannot be uploaded, because its path is not valid within a dataset; rename it", file)
		}
		within[at] = file
	}
	return packFiles(ctx, root, within, progress)
}

// Contents describes the files of a named dataset.
type Contents struct {
	// Names holds the slash-separated paths of the files within the dataset, in ascending order.
	Names []string
	Bytes int64
}

// Contents returns the file names and total size of a named dataset. The store must have the dataset's file list.
func (s *Store) Contents(name, id string) (*Contents, error) {
	l, err := s.list(id)
	if err != nil {
		return nil, err
	}
	c := &Contents{}
	root := pathscope.DataRoot(name)
	for _, e := range l.Files {
		within, ok := strings.CutPrefix(e.Path, root+"/")
		if !ok || l.Root != root {
			return nil, fmt.Errorf("%s is not a file of the dataset %s", e.Path, name)
		}
		c.Names = append(c.Names, within)
		c.Bytes += e.Size
	}
	if len(c.Names) == 0 {
		return nil, fmt.Errorf("the dataset %s has no files", name)
	}
	return c, nil
}

// Join merges the file list of a named dataset with a list that a user sent with a job, and returns the id of the
// merged list. The store must have both lists. The merged list keeps the dataset's root, so relative paths refer to the
// dataset.
func (s *Store) Join(named, sent string) (id string, err error) {
	l, err := s.list(named)
	if err != nil {
		return "", err
	}
	more, err := s.list(sent)
	if err != nil {
		return "", err
	}
	for _, e := range more.Files {
		if !strings.HasPrefix(e.Path, l.Root+"/") {
			l.Files = append(l.Files, e)
		}
	}
	l.sort()
	return s.putList(context.Background(), l)
}

// Place returns the absolute path of a file that a job refers to. A relative name is resolved against the root
// directory of the file list with the given id.
func (s *Store) Place(id, name string) (string, error) {
	l, err := s.list(id)
	if err != nil {
		return "", err
	}
	return pathscope.UploadPath(l.Root, name), nil
}

// Drop deletes a file list and the files in it, except for files that are still in use.
func (s *Store) Drop(id string) error {
	l, err := s.list(id)
	// Without a readable list, the files cannot be found. They will be evicted eventually.
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, ErrDiffers) {
		return nil
	}
	if err != nil {
		return err
	}
	files := l.files()
	if !IsID(id) { // A user writes the list of an upload, and must not delete other files by calling them kept shards.
		for _, k := range l.Kept {
			files = append(files, k.File)
		}
	}
	list, err := ListFile(id)
	return errors.Join(err, s.remove(s.unadmitted(append(files, list))))
}

// remove deletes the given complete files, except for those that are pinned or in use.
func (s *Store) remove(files []File) (err error) {
	const maxLocked = 1 << 15 // Deleting this many files takes about a second, and all transfers are blocked meanwhile.

	for some := range slices.Chunk(files, maxLocked) {
		err = errors.Join(err, s.removeAtOnce(some))
	}
	return err
}

func (s *Store) removeAtOnce(files []File) (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	keep := s.needed()
	for _, f := range files {
		if !keep[f.SHA256] && !s.pins[f.SHA256] {
			err = errors.Join(err, s.deleteLocked("files", f.SHA256))
		}
	}
	return err
}

// Lost rewrites the error for a named dataset whose files no machine has (ErrAbsent), adding instructions for uploading
// them again. ref is the dataset's name, with an optional version. Any other error is returned unchanged, and so is
// every error if ref is empty.
func Lost(ref string, err error) error {
	if ref == "" || !errors.Is(err, ErrAbsent) {
		return err
	}
	name, _, _ := strings.Cut(ref, "@")
	return lost{fmt.Sprintf("no machine has the files of the dataset %s any more: add them again with `lockstep data add %s PATH`", ref, name), errors.Is(err, ErrLost)}
}

type lost struct {
	message string
	certain bool // certain is true if the files are definitely lost, because every machine answered that it lacks them.
}

func (e lost) Error() string { return e.message }

// Is makes the error match ErrAbsent. It also matches ErrLost if the original error did.
func (e lost) Is(target error) bool { return target == ErrAbsent || target == ErrLost && e.certain }
