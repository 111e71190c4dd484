package tabular

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/source"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Rows reads the rows of a file that belong to a split.
type Rows struct {
	Options *Options
	Source  *source.File
	open    func() (*textfile.Text, error) // from the beginning
	Text    *textfile.Text
	Reader  rowReader
	Above   int // rows above the names of the columns
	whole   bool
	fitted  bool // the file is the training file
	skips   bool // the job skips its first rows, which may be how it passes over a header
	Part    partition.Part
	groups  *groups  // of the split, or nil if it is not split by a column
	Names   []string // of the columns; those without a name are not read
	Columns []Column // in the order of names
	Fields  []string // of the row; valid until next
	Line    int
	// Empties counts the empty rows, which are on these lines; 0 without any.
	Empties               int64
	FirstEmpty, lastEmpty int
	Number                int64  // of the row, from 0; -1 before the first
	Last                  string // the first field of the last row that is not empty
	held                  bool   // the row is the first record, read in search of a header
	target                int    // the column of the target, or -1
	IncludeHeldOut        bool   // next returns the rows that are set aside, too
	Kept                  bool   // the row is of the split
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

// Open opens a table and reads its header. The wanted columns must be there; they say how
// the training set writes its numbers.
func Open(ctx context.Context, e source.Dir, s File, o *Options, wanted []shard.Column) (*Rows, error) {
	src, err := e.Open(s.Field, s.Name)
	if err != nil {
		return nil, err
	}
	r := &Rows{Options: o, Source: src, Part: s.Part, Number: -1, fitted: s.Training, skips: s.Skips}
	r.open = func() (*textfile.Text, error) { return src.Text(ctx, o.Encoding, s.Training) }
	if r.Text, err = r.open(); err == nil {
		err = r.begin(wanted)
	}
	if err == nil && s.Part.Group != "" {
		r.groups, err = splitGroups(ctx, e, s, o, wanted)
	}
	if err != nil {
		return nil, errors.Join(err, src.Close())
	}
	return r, nil
}

// Close closes the file.
func (r *Rows) Close() error { return r.Source.Close() }

// Next reads the next row of the split. It returns io.EOF after the last. Empty rows, as
// spreadsheets leave them, are left out; in a series only those at its end, as a gap
// within it is one in time.
func (r *Rows) Next() error {
	for {
		if r.held {
			r.held = false
		} else if err := r.read(); err != nil {
			if row := RowError(err); row != nil {
				r.Number, r.Line, r.Fields = r.Number+1, row.Line, nil
			}
			return err
		}
		if r.blank() {
			if r.lastEmpty = r.Line; r.Empties == 0 {
				r.FirstEmpty = r.Line
			}
			r.Empties++
			if r.Options.Missing == "drop" {
				r.Number++ // as every row that is dropped: a fraction goes by the number
			}
			continue
		}
		if r.Number++; len(r.Fields) > 0 {
			r.Last = r.Fields[0]
		}
		if r.Options.Series && !r.Options.Timed && r.Empties > 0 {
			return r.Source.LineErrorf(r.lastEmpty, "is empty, but a series has a value in every row; fill it in, or remove it")
		}
		if err := r.checkFields(); err != nil {
			return err
		}
		if r.Kept = r.inSplit(); r.Kept || r.IncludeHeldOut && r.Part.Has(r.Number) {
			return nil
		}
	}
}

// inSplit reports whether the row belongs to the split.
func (r *Rows) inSplit() bool {
	if r.groups != nil {
		return r.Part.Has(r.Number) && r.groups.has(r)
	}
	class := ""
	if len(r.Part.Thresholds)+len(r.Part.Validation.Thresholds) > 0 && r.target >= 0 {
		class = r.Class()
	}
	return r.Part.KeepOf(r.Number, class)
}

// read reads the next row of the file.
func (r *Rows) read() error {
	fields, err := r.Reader.Next()
	var bad *textfile.RowError
	switch {
	case err == io.EOF:
		return io.EOF
	case errors.Is(err, textfile.ErrLongRow) && errors.As(err, &bad):
		e := r.Source.LineErrorf(bad.Line, "%v; is a quote not closed, or the file no table?", bad.Err)
		e.Err = bad.Err
		return e
	case errors.Is(err, textfile.ErrJSON) && errors.As(err, &bad):
		return r.Source.LineErrorf(bad.Line, "%v; correct it", bad.Err)
	case errors.As(err, &bad):
		return r.Source.LineErrorf(bad.Line, "%v; close it, or set quotes: false if quotes are text", bad.Err)
	case err != nil:
		return r.Source.Unreadable(err)
	}
	r.Fields, r.Line = fields, r.Reader.Line()
	return nil
}

// blank reports whether no column has a value: all are empty, or dashes, or the row ends a
// table within a Markdown text. An only column is then missing.
func (r *Rows) blank() bool {
	return len(r.Names) > 1 && !slices.ContainsFunc(r.Fields, func(f string) bool { return strings.Trim(f, " \t\u00a0-–—`") != "" })
}

// NoRecord says what a row with an error may be instead of a record, or returns "".
func (r *Rows) NoRecord() string {
	first := slices.IndexFunc(r.Fields, func(f string) bool { return strings.TrimSpace(f) != "" })
	if first >= 0 && IsTotal(r.Fields[first]) {
		return "sums up the others"
	}
	if r.Number != 0 || len(r.Fields) != len(r.Names) {
		return ""
	}
	words := 0
	for at := range r.Fields {
		if !r.Columns[at].isNumber || !r.Columns[at].some || MissingNumber(r.Field(at)) {
			continue
		}
		if _, err := new(textfile.Numbers).Read(r.Field(at)); !errors.Is(err, textfile.ErrNotNumber) {
			return ""
		}
		words++
	}
	if words == 0 || strings.ContainsAny(strings.Join(r.Fields, ""), "0123456789") {
		return ""
	}
	return "holds units"
}

// checkFields compares the row with the columns. Separators at its end are none.
func (r *Rows) checkFields() error {
	for n := len(r.Fields); n > len(r.Names) && strings.TrimSpace(r.Fields[n-1]) == ""; n-- {
		r.Fields = r.Fields[:n-1]
	}
	if len(r.Fields) != len(r.Names) {
		return r.Source.LineErrorf(r.Line, "has %s, but the table has %s; complete the line, or quote fields that contain %q",
			wording.Plural(len(r.Fields), "field"), wording.Plural(len(r.Names), "column"), r.Reader.Format().Separator)
	}
	return nil
}

// Class returns the class of the row, as a Stratifier knows it.
func (r *Rows) Class() string { return encoder.Canonical(r.Field(r.target)) }

// Field returns column at of the row, without space around it and the zeros that fill
// fields of fixed width.
func (r *Rows) Field(at int) string {
	f := r.Fields[at]
	if n := len(f); n > 0 && f[n-1] == 0 {
		f = strings.TrimRight(f, "\x00")
	}
	return strings.TrimSpace(f)
}

// Find returns where columns are in a row.
func (r *Rows) Find(names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		if at[i] = slices.Index(r.Names, name); at[i] < 0 {
			return nil, r.Source.Errorf("has no column %q to keep%s; its columns are %s", name, suggest.DidYouMean(name, r.Names), strings.Join(r.Names, ", "))
		}
	}
	return at, nil
}

// Take returns copies of some fields of the row, those that it has.
func (r *Rows) Take(at []int) []string {
	if len(at) == 0 {
		return nil
	}
	out := make([]string, len(at))
	for i, n := range at {
		if n < len(r.Fields) {
			out[i] = strings.Clone(r.Field(n))
		}
	}
	return out
}

// RowError returns err if it concerns only one row, so that the next can be read; otherwise nil.
func RowError(err error) *source.Error {
	var row *source.Error
	if errors.As(err, &row) && (row.Line > 0 || row.HasRecord) && row.Err == nil {
		return row
	}
	return nil
}

// FindFor returns where the columns are that a field of the job names.
func (r *Rows) FindFor(path string, names []string) ([]int, error) {
	at := make([]int, len(names))
	for i, name := range names {
		if at[i] = slices.Index(r.Names, name); at[i] < 0 {
			return nil, &source.Error{Path: path, Msg: fmt.Sprintf("%s has no column %q%s; its columns are %s",
				r.Source.Name, name, suggest.DidYouMean(name, r.Names), strings.Join(r.Names, ", "))}
		}
	}
	return at, nil
}

// Join returns some fields of the row with spaces between them.
func (r *Rows) Join(at []int) string {
	if len(at) == 1 {
		return r.Field(at[0])
	}
	fields := make([]string, len(at))
	for i, n := range at {
		fields[i] = r.Field(n)
	}
	return strings.Join(fields, " ")
}

// IsTotal reports whether a row that begins with a field looks like the sum of the others.
func IsTotal(field string) bool {
	switch strings.ToLower(strings.Trim(field, " :.")) {
	case "total", "totals", "grand total", "sum", "summe", "gesamt", "somme", "suma", "totale":
		return true
	}
	return false
}

// MaskWeight returns the weight that field mask of the row gives a named target; 1 if mask is -1.
func (r *Rows) MaskWeight(mask int) (float64, error) {
	if mask < 0 {
		return 1, nil
	}
	field := r.Field(mask)
	v, err := r.Parse(mask, field)
	if err != nil || v < 0 {
		return 0, r.Source.LineErrorf(r.Line, "mask %q is %q; expected 0, 1 or another weight that is not negative", r.Names[mask], wording.Clip(field))
	}
	return v, nil
}
