package dataset

import (
	"bufio"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// csvRows reads the rows of a file that belong to a split.
type csvRows struct {
	opts    *CSV
	src     *source
	open    func() (*textfile.Text, error) // from the beginning
	text    *textfile.Text
	in      rowReader
	above   int // rows above the names of the columns
	whole   bool
	fitted  bool // the file is the training file
	skips   bool // the job skips its first rows, which may be how it passes over a header
	part    part
	groups  *groups      // of the split, or nil if it is not split by a column
	names   []string     // of the columns; those without a name are not read
	columns []csvNumbers // in the order of names
	fields  []string     // of the row; valid until next
	line    int
	// empties counts the empty rows, which are on these lines; 0 without any.
	empties               int64
	firstEmpty, lastEmpty int
	number                int64  // of the row, from 0; -1 before the first
	last                  string // the first field of the last row that is not empty
	held                  bool   // the row is the first record, read in search of a header
	target                int    // the column of the target, or -1
	all                   bool   // next returns the rows that are set aside, too
	kept                  bool   // the row is of the split
}

// rowReader gives the rows of a table, whatever the file is.
type rowReader interface {
	// Next returns the fields of the next row; the slice is used again. It returns io.EOF
	// after the last row, and a textfile.RowError for a bad one.
	Next() ([]string, error)
	// Line returns the line where the last row begins; 0 if rows have no lines.
	Line() int
	// Format says how the fields are separated.
	Format() textfile.Format
}

// rows opens a split and reads its header. The wanted columns must be there; they say how
// the training set writes its numbers.
func (o *CSV) rows(ctx context.Context, e *env, s split, wanted []shard.Column) (*csvRows, error) {
	src, err := e.open(s.path, s.files.Path)
	if err != nil {
		return nil, err
	}
	r := &csvRows{opts: o, src: src, part: s.part, number: -1, fitted: s.fitted, skips: s.files.Skip > 0}
	r.open = func() (*textfile.Text, error) { return src.text(ctx, o.Encoding, s.fitted) }
	if r.text, err = r.open(); err == nil {
		err = r.begin(wanted)
	}
	if err == nil && s.part.group != "" {
		r.groups, err = o.splitGroups(ctx, e, s, wanted)
	}
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return r, nil
}

// text returns the file's text in UTF-8. The job's encoding is that of the training file; it
// applies to another file only if that does not show an encoding of its own.
func (s *source) text(ctx context.Context, encoding string, training bool) (*textfile.Text, error) {
	if err := s.notForeign(); err != nil {
		return nil, err
	}
	if encoding != "" && !training {
		raw, err := s.reader(ctx)
		if err != nil {
			return nil, err
		}
		if encoding, err = textfile.OwnEncoding(raw, encoding); err != nil {
			return nil, s.unreadable(err)
		}
	}
	t, err := textfile.NewText(func() (*bufio.Reader, error) { return s.reader(ctx) }, encoding)
	var e *Error
	if err != nil && !errors.As(err, &e) {
		err = s.unreadable(err)
	}
	s.decoded = t
	return t, err
}

// Close closes the file.
func (r *csvRows) Close() error { return r.src.Close() }

// next reads the next row of the split. It returns io.EOF after the last. Empty rows, as
// spreadsheets leave them, are left out; in a series only those at its end, as a gap
// within it is one in time.
func (r *csvRows) next() error {
	for {
		if r.held {
			r.held = false
		} else if err := r.read(); err != nil {
			if row, _ := ofRow(err); row != nil {
				r.number, r.line, r.fields = r.number+1, row.Line, nil
			}
			return err
		}
		if r.blank() {
			if r.lastEmpty = r.line; r.empties == 0 {
				r.firstEmpty = r.line
			}
			r.empties++
			if r.opts.Missing == "drop" {
				r.number++ // as every row that is dropped: a fraction goes by the number
			}
			continue
		}
		if r.number++; len(r.fields) > 0 {
			r.last = r.fields[0]
		}
		if r.opts.echo && !r.opts.timed && r.empties > 0 {
			return r.src.badLine(r.lastEmpty, "is empty, but a series has a value in every row; fill it in, or remove it")
		}
		if err := r.fit(); err != nil {
			return err
		}
		if r.kept = r.inSplit(); r.kept || r.all && r.part.has(r.number) {
			return nil
		}
	}
}

// inSplit reports whether the row belongs to the split.
func (r *csvRows) inSplit() bool {
	if r.groups != nil {
		return r.part.has(r.number) && r.groups.has(r)
	}
	class := ""
	if len(r.part.borders)+len(r.part.held.borders) > 0 && r.target >= 0 {
		class = r.class()
	}
	return r.part.keepOf(r.number, class)
}

// read reads the next row of the file.
func (r *csvRows) read() error {
	fields, err := r.in.Next()
	var bad *textfile.RowError
	switch {
	case err == io.EOF:
		return io.EOF
	case errors.Is(err, textfile.ErrLongRow) && errors.As(err, &bad):
		e := r.src.badLine(bad.Line, "%v; is a quote not closed, or the file no table?", bad.Err)
		e.Err = bad.Err
		return e
	case errors.Is(err, textfile.ErrJSON) && errors.As(err, &bad):
		return r.src.badLine(bad.Line, "%v; correct it", bad.Err)
	case errors.As(err, &bad):
		return r.src.badLine(bad.Line, "%v; close it, or set quotes: false if quotes are text", bad.Err)
	case err != nil:
		return r.src.unreadable(err)
	}
	r.fields, r.line = fields, r.in.Line()
	return nil
}

// blank reports whether no column has a value: all are empty, or dashes, or the row ends a
// table within a Markdown text. An only column is then missing.
func (r *csvRows) blank() bool {
	return len(r.names) > 1 && !slices.ContainsFunc(r.fields, func(f string) bool { return strings.Trim(f, " \t\u00a0-–—`") != "" })
}

// noRecord says what a row with an error may be instead of a record, or returns "".
func (r *csvRows) noRecord() string {
	first := slices.IndexFunc(r.fields, func(f string) bool { return strings.TrimSpace(f) != "" })
	if first >= 0 && isTotal(r.fields[first]) {
		return "sums up the others"
	}
	if r.number != 0 || len(r.fields) != len(r.names) {
		return ""
	}
	words := 0
	for at := range r.fields {
		if !r.columns[at].isNumber || !r.columns[at].some || missingNumber(r.field(at)) {
			continue
		}
		if _, err := new(textfile.Numbers).Read(r.field(at)); !errors.Is(err, textfile.ErrNotNumber) {
			return ""
		}
		words++
	}
	if words == 0 || strings.ContainsAny(strings.Join(r.fields, ""), "0123456789") {
		return ""
	}
	return "holds units"
}

// fit compares the row with the columns. Separators at its end are none.
func (r *csvRows) fit() error {
	for n := len(r.fields); n > len(r.names) && strings.TrimSpace(r.fields[n-1]) == ""; n-- {
		r.fields = r.fields[:n-1]
	}
	if len(r.fields) != len(r.names) {
		return r.src.badLine(r.line, "has %s, but the table has %s; complete the line, or quote fields that contain %q",
			plural(len(r.fields), "field"), plural(len(r.names), "column"), r.in.Format().Separator)
	}
	return nil
}

// class returns the class of the row, as classDraws know it.
func (r *csvRows) class() string { return encoder.Canonical(r.field(r.target)) }

// field returns column at of the row, without space around it and the zeros that fill
// fields of fixed width.
func (r *csvRows) field(at int) string {
	f := r.fields[at]
	if n := len(f); n > 0 && f[n-1] == 0 {
		f = strings.TrimRight(f, "\x00")
	}
	return strings.TrimSpace(f)
}

// find returns where columns are in a row.
func (r *csvRows) find(names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		if at[i] = slices.Index(r.names, name); at[i] < 0 {
			return nil, r.src.bad("has no column %q to keep%s; its columns are %s", name, suggest.DidYouMean(name, r.names), strings.Join(r.names, ", "))
		}
	}
	return at, nil
}

// take returns copies of some fields of the row, those that it has.
func (r *csvRows) take(at []int) []string {
	if len(at) == 0 {
		return nil
	}
	out := make([]string, len(at))
	for i, n := range at {
		if n < len(r.fields) {
			out[i] = strings.Clone(r.field(n))
		}
	}
	return out
}

// ofRow tells an error of a row, after which the next one can be read, from others.
func ofRow(err error) (row *Error, other error) {
	if errors.As(err, &row) && (row.Line > 0 || row.HasRecord) && row.Err == nil {
		return row, nil
	}
	return nil, err
}
