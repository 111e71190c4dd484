package digest

import (
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"sync"
	"time"
)

// File is the digest of one version of a file, or of the concatenation of several files.
type File struct {
	Sum
	stamp stamp
	// trusted is true if any write to the file would change its metadata. Unchanged metadata then prove that the
	// content is unchanged.
	trusted bool
}

// operation is the digest cache that a context carries for the duration of an operation, such as one command.
type operation struct {
	index Index
	// opened is the file of the persistent digest cache. [Each] keeps it open to speed up lookups, and it is nil at
	// other times.
	opened *os.File
	// seen caches the digests found during this operation. It maps a file's metadata (a stamp) to its digest (a File).
	seen *sync.Map
	// reread makes files be hashed again instead of looked up in the persistent digest cache. New digests are still
	// written to that cache.
	reread bool
}

type operationKey struct{}

func operationOf(ctx context.Context) operation {
	o, _ := ctx.Value(operationKey{}).(operation)
	return o
}

// With returns a context that caches digests, so that [Of] hashes each file at most once during an operation such as a
// command. If dir is not empty, the persistent index in that directory is used too. If ctx already has a cache, the new
// context shares it.
func With(ctx context.Context, dir string) context.Context {
	o := operationOf(ctx)
	if dir != "" && Index(dir) != o.index {
		o.index, o.opened = Index(dir), nil
	}
	o.seen = cmp.Or(o.seen, new(sync.Map))
	return context.WithValue(ctx, operationKey{}, o)
}

// Reread returns a context in which files are hashed again regardless of any earlier digests. The new results replace
// those in the index.
func Reread(ctx context.Context) context.Context {
	return context.WithValue(ctx, operationKey{}, operation{index: operationOf(ctx).index, seen: new(sync.Map), reread: true})
}

// Of returns the digest of the concatenation of open files. It does not read them if the context's cache or the
// persistent index has a digest for their current metadata.
func Of(ctx context.Context, files ...*os.File) (File, error) { return of(ctx, io.Discard, files) }

// of is like [Of], but also copies all bytes that it has to read to the given writer.
func of(ctx context.Context, read io.Writer, files []*os.File) (d File, err error) {
	o := operationOf(ctx)
	d.stamp = stampOf(files)
	if known, ok := o.lookUp(d.stamp); ok {
		return known, nil
	}

	d.trusted = areTrusted(files, time.Now())
	if d.Sum, err = New().Read(ctx, io.TeeReader(contentOf(files), read), d.stamp.size); err != nil {
		return File{}, err
	}
	if d.stamp == (stamp{}) || d.stamp != stampOf(files) {
		return File{Sum: d.Sum}, nil
	}

	if d.trusted {
		o.index.put(d.stamp.files, d.stamp.version, d.Sum)
	} else if o.reread {
		o.index.forget(d.stamp)
	}
	if o.seen != nil {
		o.seen.Store(d.stamp, d)
	}
	return d, nil
}

func (o operation) lookUp(s stamp) (File, bool) {
	if o.seen == nil {
		return File{}, false
	}
	if d, ok := o.seen.Load(s); ok {
		return d.(File), true
	}
	if o.reread {
		return File{}, false
	}

	d, found := File{stamp: s, trusted: true}, false
	if o.opened != nil {
		d.Sum, found = getFrom(o.opened, s.files, s.version)
	} else {
		d.Sum, found = o.index.get(s.files, s.version)
	}
	if found {
		o.seen.Store(s, d)
	}
	return d, found
}

// Known returns the cached digest of the file at path, if there is one. Unlike [Of], it does not need to open the file.
// info must be the result of os.Stat for path.
func Known(ctx context.Context, path string, info fs.FileInfo) (File, bool) {
	if !info.Mode().IsRegular() {
		return File{}, false
	}
	var s stamp
	s.add(path, info)
	return operationOf(ctx).lookUp(s)
}

// contentOf rewinds the files, and returns a reader of their concatenated content.
func contentOf(files []*os.File) io.Reader {
	readers := make([]io.Reader, len(files))
	for i, f := range files {
		_, _ = f.Seek(0, io.SeekStart) // Ignore the error: a pipe cannot seek, and is read from its current position.
		readers[i] = f
	}
	return io.MultiReader(readers...)
}

// Unchanged reports whether an open file still has this digest. Call it before caching a result that was computed from
// the file, since the digest is the cache key. If the file's metadata cannot be trusted to reveal changes, Unchanged
// reads the file again.
func (d File) Unchanged(ctx context.Context, f *os.File) bool {
	files := []*os.File{f}
	if d.stamp == (stamp{}) || stampOf(files) != d.stamp {
		return false
	}
	if d.trusted {
		return true
	}

	now, _ := Expect(d.Sum).Read(ctx, contentOf(files), d.Size)
	if seen := operationOf(ctx).seen; now != d.Sum && seen != nil {
		seen.Delete(d.stamp)
	}
	return now == d.Sum
}

// An Opener opens a file for reading, as os.Open does.
type Opener func(path string) (*os.File, error)

// with opens the files at the given paths, calls the callback with them, and then closes them.
func (open Opener) with(paths []string, use func([]*os.File)) error {
	var files []*os.File
	for _, path := range paths {
		f, err := open(path)
		if err != nil {
			return err
		}
		defer f.Close() // Ignore the error: the file was only read.
		files = append(files, f)
	}
	use(files)
	return nil
}

// Reading returns a Hasher for a caller that is about to read the given files in order. If their digest is already
// cached in this index, the Hasher only checks the much cheaper CRC. Otherwise it computes the SHA-256 and caches the
// result.
func (x Index) Reading(open Opener, paths ...string) *Hasher {
	var before stamp
	var trusted bool
	if x == "" || open.with(paths, func(files []*os.File) { before, trusted = stampOf(files), areTrusted(files, time.Now()) }) != nil {
		return New() // If a file cannot be opened, the caller gets that error when it opens the file itself.
	}

	if known, ok := x.get(before.files, before.version); ok {
		h := Expect(known)
		h.done = func(sum Sum) {
			if sum != known {
				x.forget(before)
			}
		}
		return h
	}

	h := New()
	h.done = func(sum Sum) {
		// Ignore the error: if a file has disappeared, there is no need to cache its digest.
		_ = open.with(paths, func(files []*os.File) {
			if trusted && stampOf(files) == before && sum.Size == before.size {
				x.put(before.files, before.version, sum)
			}
		})
	}
	return h
}
