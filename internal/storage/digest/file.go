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

// File is the digest of one version of a file, or of several files one after the other.
type File struct {
	Sum
	stamp   stamp
	trusted bool // an equal stamp proves that the content is unchanged
}

// operation is what a context remembers.
type operation struct {
	index  Index
	opened *os.File  // the index, within Each; otherwise nil
	seen   *sync.Map // from stamp to File
	reread bool      // the index is only written
}

type operationKey struct{}

func operationOf(ctx context.Context) operation {
	o, _ := ctx.Value(operationKey{}).(operation)
	return o
}

// With returns the context of an operation, such as a command, in which Of hashes a file once. It uses the index in the
// directory dir, unless that is "". If ctx is of an operation already, that goes on.
func With(ctx context.Context, dir string) context.Context {
	o := operationOf(ctx)
	if dir != "" && Index(dir) != o.index {
		o.index, o.opened = Index(dir), nil
	}
	o.seen = cmp.Or(o.seen, new(sync.Map))
	return context.WithValue(ctx, operationKey{}, o)
}

// Reread returns the context of an operation that believes no earlier digest. It corrects the index.
func Reread(ctx context.Context) context.Context {
	return context.WithValue(ctx, operationKey{}, operation{index: operationOf(ctx).index, seen: new(sync.Map), reread: true})
}

// Of returns the digest of some open files, one after the other. It reads them unless the operation of ctx or its index
// knows their stamp.
func Of(ctx context.Context, files ...*os.File) (File, error) { return of(ctx, io.Discard, files) }

// of is Of, and copies what it reads to a writer.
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

// Known returns the digest of the file at a path if Of would not read it. It spares opening the file, and its caller has info from os.Stat.
func Known(ctx context.Context, path string, info fs.FileInfo) (File, bool) {
	if !info.Mode().IsRegular() {
		return File{}, false
	}
	var s stamp
	s.add(path, info)
	return operationOf(ctx).lookUp(s)
}

// contentOf reads files from their beginning.
func contentOf(files []*os.File) io.Reader {
	readers := make([]io.Reader, len(files))
	for i, f := range files {
		_, _ = f.Seek(0, io.SeekStart) // a pipe has no other position
		readers[i] = f
	}
	return io.MultiReader(readers...)
}

// Unchanged reports whether f still has this digest, so that what was read from it meanwhile may be stored under the digest.
// If the stamp cannot tell, it reads f again.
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

// with calls use with the open files at some paths.
func (open Opener) with(paths []string, use func([]*os.File)) error {
	var files []*os.File
	for _, path := range paths {
		f, err := open(path)
		if err != nil {
			return err
		}
		defer f.Close() // opened for reading only
		files = append(files, f)
	}
	use(files)
	return nil
}

// Reading returns a Hasher for a caller that is about to read some files, one after the other. If the index has their
// digest, it expects that; otherwise the index gets the result.
func (x Index) Reading(open Opener, paths ...string) *Hasher {
	var before stamp
	var trusted bool
	if x == "" || open.with(paths, func(files []*os.File) { before, trusted = stampOf(files), areTrusted(files, time.Now()) }) != nil {
		return New() // the caller's own attempt reports the error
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
		_ = open.with(paths, func(files []*os.File) { // a file that is gone needs no record
			if trusted && stampOf(files) == before && sum.Size == before.size {
				x.put(before.files, before.version, sum)
			}
		})
	}
	return h
}
