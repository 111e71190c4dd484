// Package datafile opens data files for the readers in internal/data/dataset. It handles plain, gzip and zstd files,
// text in any encoding, folders and tar archives. Reading stops when the context is canceled. Every error includes the
// job field and the file, and also the line or record if that is known.
package datafile

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// Dir resolves the file names of a job.
type Dir struct {
	Root  string // the base directory for relative paths
	Scope *pathscope.Scope
	// Copied is the path of a temporary copy of an input stream, such as stdin. If it is set, every file name resolves
	// to that copy.
	Copied string
	Parsed datacache.Dir // the cache that keeps parsed tables for other processes and later jobs
}

// File is an open data file.
type File struct {
	OS          *os.File
	Field, Name string                         // the job field that refers to the file, and the file's name as written there
	Size        int64                          // bytes on disk
	packing     filekind.Kind                  // the compression format, such as gzip
	unpacked    *os.File                       // a decompressed temporary copy, or nil
	Prefix      []byte                         // the file's first bytes, if they are already in memory
	Decoded     interface{ Encoding() string } // the text reader that File.Text returned last
	Record      *int64                         // points to the current row number if the file has no lines; otherwise nil
}

// Open opens the data file with the given name. The argument field is the job field that refers to the file, and is
// used in errors.
func (e Dir) Open(field, name string) (*File, error) {
	full := e.Resolve(name)
	s := &File{Field: field, Name: name}
	f, err := e.Scope.OpenUnverified(full)
	if err != nil {
		return nil, s.cannotOpen(full, err)
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = errors.New("not a file")
	}
	if err != nil {
		f.Close()
		return nil, s.cannotOpen(full, err)
	}
	s.OS, s.Size = f, info.Size()
	if s.packing, err = filekind.Packing(f); err != nil {
		f.Close()
		return nil, s.cannotOpen(full, err)
	}
	return s, nil
}

func (s *File) cannotOpen(full string, err error) error {
	e := s.Errorf("cannot be opened: %v", err)
	if errors.Is(err, fs.ErrNotExist) {
		e.Msg = "no such file"
		if full != s.Name {
			e.Msg += ": " + full + "; paths are relative to the data root, which defaults to the job file's directory"
		}
		if _, braced, ok := strings.Cut(s.Name, "{"); ok && strings.Contains(braced, "..") {
			e.Msg += "; ranges in braces are not supported, so use * instead"
		}
	}
	e.Err = err
	return e
}

// Close closes the file.
func (s *File) Close() error {
	if s.unpacked == nil {
		return s.OS.Close()
	}
	return errors.Join(s.OS.Close(), s.unpacked.Close(), os.Remove(s.unpacked.Name()))
}

// Reader returns a reader of the decompressed content, from the start of the file. Reads fail once ctx is canceled.
func (s *File) Reader(ctx context.Context) (*bufio.Reader, error) {
	known := int64(len(s.Prefix))
	raw := WithContext(ctx, io.MultiReader(bytes.NewReader(s.Prefix), io.NewSectionReader(s.OS, known, s.Size-known)))
	if !s.IsPacked() {
		// Limit the buffer size for small files, because they are read often.
		return bufio.NewReaderSize(raw, int(min(max(1<<16, s.Size+1), 1<<18))), nil
	}
	z, err := s.packing.Unpack(raw, s.Size)
	if err != nil {
		return nil, s.Unreadable(err)
	}
	return bufio.NewReaderSize(z, 1<<16), nil
}

// Unreadable wraps the error of a failed read with the file's name and an explanation for the user.
func (s *File) Unreadable(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", s.Name, err)
	}
	e := s.Errorf("cannot be read: %v", err)
	switch {
	case errors.Is(err, filekind.ErrTooLarge):
		e.Msg = err.Error()
	case errors.Is(err, filekind.ErrWindow):
		e.Msg = filekind.ErrWindow.Error()
	case s.IsPacked():
		e.Msg = fmt.Sprintf("the %s file is incomplete or damaged (%v); copy it again", s.packing.Name, err)
	}
	e.Err = err
	return e
}

// Errorf returns an Error about the file.
func (s *File) Errorf(format string, args ...any) *Error {
	return &Error{Path: s.Field, File: s.Name, Msg: fmt.Sprintf(format, args...)}
}

// NoColumnf returns an Error about a column that the file lacks.
func (s *File) NoColumnf(format string, args ...any) *Error {
	e := s.Errorf("the table has no column "+format, args...)
	e.Err = finding.NoColumn
	return e
}

// RecordErrorf returns an Error about a record.
func (s *File) RecordErrorf(record int64, format string, args ...any) *Error {
	e := s.Errorf(format, args...)
	e.Record, e.HasRecord = record, true
	return e
}

// LineErrorf returns an Error about a line.
func (s *File) LineErrorf(line int, format string, args ...any) *Error {
	e := s.Errorf(format, args...)
	e.Line = line
	if s.Record != nil {
		e.Record, e.HasRecord = *s.Record, true
	}
	return e
}

// NotUTF8 returns an Error about a line that contains invalid UTF-8. The message quotes the first invalid word in text,
// and may suggest other encodings for the file.
func (s *File) NotUTF8(line int, where, text string) *Error {
	at := 0
	for at < len(text) {
		r, n := utf8.DecodeRuneInString(text[at:])
		if r == utf8.RuneError && n == 1 {
			break
		}
		at += n
	}
	end := len(text)
	if i := strings.IndexByte(text[at:], ' '); i >= 0 {
		end = at + i
	}
	word := wording.Clip(text[strings.LastIndexByte(text[:at], ' ')+1 : end])
	if s.Decoded != nil && s.Decoded.Encoding() != textfile.UTF8 {
		return s.LineErrorf(line, "%s%q is not UTF-8; use %s", where, word, textfile.Readings(word))
	}
	return s.LineErrorf(line, "%s%q is not valid UTF-8, although the rest of the file is; correct it", where, word)
}

// WithContext returns a reader that reports progress to ctx, and fails once ctx has ended.
func WithContext(ctx context.Context, r io.Reader) io.Reader { return &contextReader{ctx, r} }

// contextReader is a reader that returns the context's error once the context is canceled.
type contextReader struct {
	ctx context.Context
	r   io.Reader
}

func (s *contextReader) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	progress.Advance(s.ctx)
	return s.r.Read(p)
}

// Resolve returns the file system path for a file name as it is written in the job.
func (e Dir) Resolve(name string) string {
	if e.Copied != "" {
		return e.Copied
	}
	return e.Scope.Path(e.Root, name)
}
