package dataset

import (
	"context"
	"errors"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// errBroken is of a picture that cannot be read because of what is in its file.
var errBroken = errors.New("broken picture")

// leftOut counts the broken pictures of a split, and decides whether there are too many.
type leftOut struct {
	share  float64 // of all pictures that may be left out
	broken int64
	first  *Error
	seen   *Part // gets a note of each
}

// add leaves a broken picture out, unless none may be. Any other error is returned.
func (l *leftOut) add(r *Record) error {
	if !errors.Is(r.Err, errBroken) {
		return r.Err
	}
	if l.first == nil {
		l.first = r.Err
	}
	l.seen.skip(brokenPicture, r.File)
	if l.broken++; l.share == 0 {
		return l.first
	}
	return nil
}

// check returns an error if too many were left out, given how many were read.
func (l *leftOut) check(read int64) error {
	all := read + l.broken
	if l.broken == 0 || float64(l.broken) <= l.share*float64(all) {
		return nil
	}
	return l.first.and("; %d of %d pictures cannot be read, more than the share %v of data.broken", l.broken, all, l.share)
}

// and returns the error with something added to its message.
func (e *Error) and(format string, args ...any) *Error {
	more := *e
	more.Msg += fmt.Sprintf(format, args...)
	return &more
}

// explain completes the error of a split with a broken picture: there may be more of its kind.
func (o *Images) explain(ctx context.Context, e *env, s split, first *Error) error {
	var all, unreadable int
	err := o.files(ctx, e, s, func(f imageFile) error {
		if all++; !imagefile.Readable(f.head()) {
			unreadable++
		}
		return nil
	})
	if err != nil {
		return err
	}
	if unreadable > 1 {
		first = first.and("; %d of %d pictures are no files that lockstep reads", unreadable, all)
	}
	return first.and("; data.broken leaves out a share of such pictures")
}
