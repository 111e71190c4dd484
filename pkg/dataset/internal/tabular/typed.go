package tabular

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/format/xlsx"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fieldReader gives rows of fields. The slice is reused; io.EOF follows the last row.
type fieldReader interface{ Next() ([]string, error) }

// typedRows adapts the reader of a format with typed values. Its errors are about the whole file.
type typedRows struct {
	fieldReader
	r       *Rows
	line    func() int
	isFloat func(column int) bool // nil if columns have no types
	count   int
}

func (t *typedRows) Next() ([]string, error) {
	fields, err := t.fieldReader.Next()
	if err == nil {
		t.count++
	} else if err != io.EOF {
		err = t.r.fileError(err)
	}
	return fields, err
}

// Line returns the row of a sheet, or else counts the rows from 1.
func (t *typedRows) Line() int {
	if t.line != nil {
		return t.line()
	}
	return t.count
}

func (t *typedRows) Format() textfile.Format { return textfile.Format{Separator: ','} }

// fileError returns an error of a format's reader, which says what the file is and what to do.
func (r *Rows) fileError(err error) error {
	if ended := r.files.ctx.Err(); ended != nil {
		return r.Source.Unreadable(ended)
	}
	e := r.Source.Errorf("%v", err)
	e.Err = err
	return e
}

// beginTyped begins a file of a binary format, and reports whether it is one.
func (r *Rows) beginTyped(wanted []shard.Column) (bool, error) {
	var begin func(io.ReaderAt, int64, []shard.Column) error
	switch head := r.Source.Head(); {
	case strings.HasPrefix(head, npy.Magic):
		begin = r.beginArray
	case strings.HasPrefix(head, xlsx.Magic):
		begin = r.beginWorkbook
	case strings.HasPrefix(head, parquetfile.Magic+"\x15"), strings.HasPrefix(head, parquetfile.Magic) && strings.Contains(head, "\x00"):
		begin = r.beginParquet // a text may begin with the same letters
	default:
		return false, nil
	}
	file, size, err := r.Source.ReaderAt(r.files.ctx)
	if err == nil {
		r.typed, r.whole = true, true
		err = begin(file, size, wanted)
	}
	if err == nil && r.sheet != nil {
		r.useCache("sheet", r.Options.Rules, r.sheet.name, r.Above, r.sheet.grouped)
	} else if err == nil && slices.ContainsFunc(r.Columns, func(c Column) bool { return c.Feature != "" }) {
		r.useCache("typed", r.Options.Rules, "features")
	} else if err == nil {
		r.useCache("typed", r.Options.Rules)
	}
	if errors.Is(err, xlsx.ErrNotWorkbook) { // it is refused as a text
		r.typed = false
		return false, nil
	}
	return true, err
}

func (r *Rows) beginParquet(file io.ReaderAt, size int64, wanted []shard.Column) error {
	rows, err := parquetfile.Open(file, size)
	if err != nil {
		return r.fileError(err)
	}
	if r.Options.HFFeatures {
		if err := rows.ApplyFeatures(); err != nil {
			return r.fileError(fmt.Errorf("%w; write it again, or set hf_features: false", err))
		}
	}
	r.setDurations(rows)
	periods, stored := rows.Periods(), slices.Clone(rows.Names())
	r.Reader, r.Names = &typedRows{fieldReader: rows, r: r, isFloat: rows.IsFloat}, rows.Names()
	if err := r.nameTyped(wanted); err != nil {
		return err
	}
	if r.setFeatures(rows, len(stored)); !r.fitted {
		return nil
	}
	for at, name := range r.Names {
		o := r.Options
		if at >= len(stored) || name == "" || !o.Sniff && o.Ignored != nil && o.Ignored(name) {
			continue
		}
		if dtype := periods[stored[at]]; dtype != "" {
			r.note("period "+name, 0, "column %q has the pandas type %s, and is read as the number of periods since 1970; "+
				"to read dates, convert it with .dt.to_timestamp()", name, dtype)
		}
		if rows.IsText(at) && o.UsualMissing && (o.Sniff || !o.Numeric(name) && !o.isTarget(name)) { // targets have their own warning
			r.texts = append(r.texts, at)
		}
	}
	return nil
}

// setFeatures gives the n columns of a Parquet file their Hugging Face features.
func (r *Rows) setFeatures(rows *parquetfile.Reader, n int) {
	for at := range min(n, len(r.Columns)) {
		c := &r.Columns[at]
		switch c.Classes = rows.Classes(at); {
		case rows.IsImage(at):
			c.Feature = "image"
		case c.Classes == nil:
		case !r.Options.HFFeatures:
			if name := r.Names[at]; r.Options.Sniff && !r.Options.Series && r.Options.isTarget(name) {
				r.note("classes", 0, "the classes of %q are read as numbers; for their names, such as %q, set hf_features: true", name, c.Classes[0])
			}
		case rows.IsList(at):
			c.Feature = "list"
		default:
			c.Feature = "category"
		}
	}
}

// noteMissingTexts names, once for each column, a string that counts as missing although the format has nulls.
func (r *Rows) noteMissingTexts() {
	r.texts = slices.DeleteFunc(r.texts, func(at int) bool {
		field := strings.TrimSpace(r.fields[at])
		found := field != "" && slices.Contains(r.Options.MissingWords, field)
		if found {
			r.note("missing "+r.fileNames[at], r.Line, `column %q: the text %q counts as missing, although it is not a null; if it is a value, set missing_words: [""]`, r.fileNames[at], field)
		}
		return found
	})
}

func (r *Rows) beginArray(file io.ReaderAt, size int64, wanted []shard.Column) error {
	rows, err := npy.Open(file, size)
	if err != nil {
		return r.fileError(err)
	}
	r.setDurations(rows)
	if r.Reader, r.Names = (&typedRows{fieldReader: rows, r: r, isFloat: rows.IsFloat}), rows.Names(); r.Names != nil {
		return r.nameTyped(wanted)
	}
	r.setHeader(false)
	r.Names = make([]string, rows.Columns())
	if err := r.nameColumns(); err != nil {
		return err
	}
	if r.Options.Unlabeled && len(r.Names) == len(wanted) && !hasAll(r.Names, wanted) { // just the inputs, in their order
		for i, c := range wanted {
			r.Names[i] = c.Name
		}
	}
	r.makeTypedColumns(wanted)
	return nil
}

// durationReader is a reader whose schema tells which columns are durations.
type durationReader interface {
	Durations() []int
	KeepUnits()
}

func (r *Rows) setDurations(rows durationReader) {
	if !r.Options.Rules.DurationsInSeconds() {
		rows.KeepUnits()
	}
	columns := rows.Durations()
	r.durations = func() []int { return columns }
}

// Durations names the columns of the current file whose durations are stored in another unit than seconds.
func (r *Rows) Durations() (names []string) {
	if r.durations == nil {
		return nil
	}
	for _, at := range r.durations() {
		if at < len(r.fileNames) {
			names = append(names, r.fileNames[at])
		}
	}
	return names
}

// nameTyped takes the names that a file has, unless the job gives others.
func (r *Rows) nameTyped(wanted []shard.Column) error {
	for i, name := range r.Names {
		r.Names[i] = strings.TrimSpace(name)
	}
	err := r.checkUnique(0)
	if !r.Options.Header && !hasAll(r.Names, wanted) {
		err = r.nameColumns()
	}
	r.makeTypedColumns(wanted)
	return err
}

func (r *Rows) setHeader(header bool) {
	o := *r.Options
	o.Header = header
	r.Options = &o
}

// makeTypedColumns is for formats whose numbers have one notation.
func (r *Rows) makeTypedColumns(wanted []shard.Column) {
	r.rename(wanted)
	byName := firstByName(wanted)
	for at, name := range r.Names {
		c := r.typedColumn(name)
		if want := byName[name]; want != nil && !r.fitted && want.Unit == "%" { // a sheet stores 15 % as 0.15
			c.Expect("%")
		}
		if t, ok := r.Reader.(*typedRows); ok && t.isFloat != nil && t.isFloat(at) {
			c.SeePoint() // as in the 41.0 of a CSV export
		}
		r.Columns = append(r.Columns, c)
	}
}

func (r *Rows) typedColumn(name string) Column {
	return Column{Numbers: textfile.Numbers{Fixed: true}, isNumber: r.Options.Numeric(name), typed: r.typed, decimal: r.Options.Decimal}
}
