package inventory

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Listing lists each input file of a job once, with the job fields that use it, its size and its digest.
type Listing struct {
	Files   []Entry
	Scope   *pathscope.Scope
	Threads int
	index   map[string]int // maps a path to its position in Files
}

// Entry is a file of a job.
type Entry struct {
	Path string
	Uses []Use
	// File holds the size and the digest. Listing.Hash fills it in.
	digest.File
}

// Use records how a job uses a file. Field is the job field that reads the file, such as data.train. Name is the file's
// name within that split, and is set only if the name matters.
type Use struct{ Field, Name string }

// Add adds files that all have the same use in the job.
func (l *Listing) Add(use Use, paths ...string) {
	if l.index == nil {
		l.index = map[string]int{}
	}
	for _, path := range paths {
		i, ok := l.index[path]
		if !ok {
			i = len(l.Files)
			l.index[path], l.Files = i, append(l.Files, Entry{Path: path})
		}
		l.Files[i].Uses = append(l.Files[i].Uses, use)
	}
}

// Paths returns the paths of the files, sorted.
func (l *Listing) Paths() []string { return slices.Sorted(maps.Keys(l.index)) }

// Has reports whether the given job field reads any file of the given class.
func (l *Listing) Has(field string, c filekind.Class) bool {
	return slices.ContainsFunc(l.Files, func(f Entry) bool {
		return slices.ContainsFunc(f.Uses, func(u Use) bool { return u.Field == field }) && filekind.Is(f.Path, c)
	})
}

// Within reports whether all files exist on this machine and their total size is at most maxBytes. It does not read the
// files.
func (l *Listing) Within(maxBytes int64) bool {
	for _, f := range l.Files {
		info, err := os.Stat(f.Path)
		if err != nil || info.Size() > maxBytes {
			return false
		}
		maxBytes -= info.Size()
	}
	return true
}

// each calls a function for every file in parallel, and reports its progress.
func (l *Listing) each(ctx context.Context, doing string, do func(context.Context, *Entry) error) error {
	progress.Report(ctx, doing, 0, 0)
	var done atomic.Int64
	return digest.Each(ctx, len(l.Files), l.Threads, func(ctx context.Context, i int) error {
		if len(l.Files) > l.Threads {
			defer func() { progress.Report(ctx, doing, done.Add(1), int64(len(l.Files))) }()
		}
		return do(ctx, &l.Files[i])
	})
}

// Hash fills in the size and the digest of every file, reusing known digests where it can.
func (l *Listing) Hash(ctx context.Context) error {
	return l.each(ctx, "hashing the data files", func(ctx context.Context, f *Entry) (err error) {
		f.File, err = l.Scope.DigestOf(ctx, f.Path)
		return err
	})
}

// Verify checks the integrity of uploaded files, and returns an error if one is damaged. It does nothing for files that
// were not uploaded.
func (l *Listing) Verify(ctx context.Context) error {
	if !l.Scope.Sent() {
		return nil
	}
	return l.each(ctx, "verifying the data files", func(ctx context.Context, f *Entry) error { return l.Scope.Verify(ctx, f.Path) })
}

// Unchanged reports whether no file has changed since it was hashed. If so, data that were read from the files in the
// meantime may be cached under their digests.
func (l *Listing) Unchanged(ctx context.Context) bool {
	return digest.Each(ctx, len(l.Files), l.Threads, func(ctx context.Context, i int) error {
		progress.Advance(ctx)
		if !l.Scope.Unchanged(ctx, l.Files[i].Path, l.Files[i].File) {
			return errors.New("changed")
		}
		return nil
	}) == nil
}
