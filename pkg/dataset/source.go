package dataset

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/philox"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// splitPurpose draws which records a fraction sets aside. Its value is part of
// every result.
const splitPurpose philox.Purpose = 0x4000 << 16

// split is one set of records: where they are and which of them count.
type split struct {
	path  string // the field of the job, for errors: "data.train"
	files Files
	part  part
	// unlabelled records are to be predicted: of their planes only the inputs are
	// read, and targets need not be there.
	unlabelled bool
	// keep names columns whose fields come along with each record.
	keep []string
	// fitted says that the fit is of the same file.
	fitted bool
	// seen gets a description of what is read, or is nil.
	seen *Part
}

// part says which records of the files belong to a split.
type part struct {
	skip, take int64
	fraction   float64 // 0: all
	seed       uint64
	aside      bool   // the records that the fraction sets aside, or the others
	stratify   bool   // the same share of each class
	group      string // the column whose values the fractions set aside, or "" for rows
	// borders replace the fraction for some classes: see classDraws.
	borders map[string]float32
	held    held
	rows    *rowSet // those of the part, if neither a run nor draws tell
}

// held says which of the training records that a part leaves are set aside for validation.
type held struct {
	fraction float64 // 0: none
	seed     uint64
	only     bool // the part is those records, or the others
	borders  map[string]float32
}

// heldPurpose draws which records are set aside for validation.
const heldPurpose = splitPurpose + 1

// validation returns the validation split of a spec; ok is false if it has none.
func (s *Spec) validation() (v split, ok bool) {
	f := s.Validation
	if f.IsZero() {
		return v, false
	}
	if f.Fraction == 0 {
		return split{path: "data.validation", files: f, part: part{skip: f.Skip, take: f.Take}, fitted: f.Path == s.Train.Path}, true
	}
	v, _, _ = s.splits()
	v.part.held.only = true
	return v, true
}

// splits returns the training and the test split of a spec; ok is false without a
// test split.
func (s *Spec) splits() (train, test split, ok bool) {
	train = split{path: "data.train", files: s.Train, part: part{skip: s.Train.Skip, take: s.Train.Take}, fitted: true}
	train.part.group = cmp.Or(s.Test.Group, s.Validation.Group)
	train.part.held = held{fraction: s.Validation.Fraction, seed: s.Validation.Seed}
	if s.Test.IsZero() {
		return train, test, false
	}
	if s.Test.Fraction == 0 {
		test = split{path: "data.test", files: s.Test, part: part{skip: s.Test.Skip, take: s.Test.Take}, fitted: s.Test.Path == s.Train.Path}
		return train, test, true
	}
	train.part.fraction, train.part.seed, train.part.stratify = s.Test.Fraction, s.Test.Seed, s.Test.Stratify
	test = train
	test.part.aside, test.part.held = true, held{}
	return train, test, true
}

// has reports whether record i of the files is in the run that is split.
func (p part) has(i int64) bool {
	if p.rows != nil {
		return p.rows.has(i)
	}
	return i >= p.skip && (p.take == 0 || i-p.skip < p.take)
}

// draw returns the number, from 0 to 1, that decides whether the fraction sets record i
// aside.
func (p part) draw(i int64) float32 {
	return philox.New(p.seed, splitPurpose, 0, 0, 0).Float32(uint64(i))
}

// keep reports whether record i of the files is in the part, picked at random.
func (p part) keep(i int64) bool { return p.keepOf(i, "") }

// keepOf is keep for a record of a class.
func (p part) keepOf(i int64, class string) bool {
	if !p.has(i) {
		return false
	}
	if p.fraction > 0 && below(p.draw(i), p.fraction, p.borders, class) != p.aside {
		return false
	}
	return p.held.fraction == 0 || below(p.held.draw(i), p.held.fraction, p.held.borders, class) == p.held.only
}

// draw returns the number, from 0 to 1, that decides whether record i is held.
func (h held) draw(i int64) float32 {
	return philox.New(h.seed, heldPurpose, 0, 0, 0).Float32(uint64(i))
}

// below reports whether a draw is below a fraction, or below the border of its class.
func below(draw float32, fraction float64, borders map[string]float32, class string) bool {
	if b, own := borders[class]; own {
		return draw < b
	}
	return float64(draw) < fraction
}

// cut returns the run of n records that is the part, if the fraction sets aside
// the last ones.
func (p part) cut(n int64) (lo, hi int64) {
	lo, hi = min(p.skip, n), n
	if p.take > 0 {
		hi = min(n, lo+min(p.take, n))
	}
	lo, hi = last(lo, hi, p.fraction, p.aside)
	return last(lo, hi, p.held.fraction, p.held.only)
}

// last returns the last fraction of a run, or with aside false what is before it.
func last(lo, hi int64, fraction float64, aside bool) (from, to int64) {
	border := hi - int64(float64(float64(hi-lo)*fraction)+0.5)
	switch {
	case fraction == 0:
		return lo, hi
	case aside:
		return border, hi
	}
	return lo, border
}

// source is an open data file.
type source struct {
	f          *os.File
	path, name string         // the field and the file as the job names it
	size       int64          // bytes on disk
	packed     bool           // by gzip
	decoded    *textfile.Text // the text that was opened last
	record     *int64         // the number of the present row, if the file has no lines; or nil
}

// open opens the file that field of the job names.
func (e *env) open(field, name string) (*source, error) {
	full := e.find(name)
	s := &source{path: field, name: name}
	f, err := e.scope.Open(full)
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
	s.f, s.size = f, info.Size()
	var magic [2]byte
	n, err := f.ReadAt(magic[:], 0)
	if err != nil && err != io.EOF {
		f.Close()
		return nil, s.cannotOpen(full, err)
	}
	s.packed = n == 2 && magic == [2]byte{0x1f, 0x8b}
	return s, nil
}

func (s *source) cannotOpen(full string, err error) error {
	e := s.bad("cannot be opened: %v", err)
	if errors.Is(err, fs.ErrNotExist) {
		if e.Msg = "no such file"; full != s.name {
			e.Msg += ": " + full + "; paths are relative to the data root, which is the job file's directory unless given"
		}
	}
	e.Err = err
	return e
}

// Close closes the file.
func (s *source) Close() error { return s.f.Close() }

// reader returns the unpacked bytes from the beginning. It stops when ctx ends.
func (s *source) reader(ctx context.Context) (*bufio.Reader, error) {
	raw := io.Reader(&stopReader{ctx: ctx, r: io.NewSectionReader(s.f, 0, s.size)})
	if !s.packed {
		return bufio.NewReaderSize(raw, int(min(max(1<<16, s.size+1), 1<<18))), nil // small files are read often
	}
	z, err := gzip.NewReader(bufio.NewReaderSize(raw, 1<<16))
	if err != nil {
		return nil, s.unreadable(err)
	}
	return bufio.NewReaderSize(z, 1<<16), nil
}

// unreadable makes an Error of a failed read.
func (s *source) unreadable(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%s: %w", s.name, err)
	}
	e := s.bad("cannot be read: %v", err)
	if s.packed {
		e.Msg = fmt.Sprintf("is not a whole gzip file (%v); copy it again", err)
	}
	e.Err = err
	return e
}

// bad returns an Error about the file.
func (s *source) bad(format string, args ...any) *Error {
	return &Error{Path: s.path, File: s.name, Msg: fmt.Sprintf(format, args...)}
}

// badRecord returns an Error about a record.
func (s *source) badRecord(record int64, format string, args ...any) *Error {
	e := s.bad(format, args...)
	e.Record, e.HasRecord = record, true
	return e
}

// badLine returns an Error about a line.
func (s *source) badLine(line int, format string, args ...any) *Error {
	e := s.bad(format, args...)
	if e.Line = line; s.record != nil {
		e.Record, e.HasRecord = *s.record, true
	}
	return e
}

// notUTF8 returns an Error about a line of which some text is not UTF-8. It names the first
// such word, and the encodings that the file may have.
func (s *source) notUTF8(line int, where, text string) *Error {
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
	word := clip(text[strings.LastIndexByte(text[:at], ' ')+1 : end])
	if s.decoded != nil && s.decoded.Encoding() != textfile.UTF8 {
		return s.badLine(line, "%s%q is not UTF-8; set encoding: %s", where, word, textfile.Readings(word))
	}
	return s.badLine(line, "%s%q is not UTF-8, as the rest of the file is; correct it", where, word)
}

// stopReader ends with the context's error.
type stopReader struct {
	ctx context.Context
	r   io.Reader
}

func (s *stopReader) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	return s.r.Read(p)
}

// find returns where a file that the job names lies.
func (e *env) find(name string) string {
	if e.copied != "" {
		return e.copied
	}
	return e.scope.Path(e.root, name)
}
