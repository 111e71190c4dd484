package tablefile

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/npy"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/internal/format/xlsx"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fieldReader reads rows as slices of fields. Next reuses the slice, and returns io.EOF after the last row.
type fieldReader interface{ Next() ([]string, error) }

// typedRows adapts the reader of a binary format with typed values, such as Parquet, to the rowReader interface. Any
// error that it returns applies to the whole file rather than to one row.
type typedRows struct {
	fieldReader
	stream  *stream
	line    func() int
	isFloat func(column int) bool // nil if the format does not declare column types
	count   int
}

func (t *typedRows) Next() ([]string, error) {
	fields, err := t.fieldReader.Next()
	if err == nil {
		t.count++
	} else if err != io.EOF {
		err = t.stream.fileError(err)
	}
	return fields, err
}

// Line returns the row number in an Excel sheet. For other formats it returns the 1-based index of the row.
func (t *typedRows) Line() int {
	if t.line != nil {
		return t.line()
	}
	return t.count
}

func (t *typedRows) Format() textfile.Format { return textfile.Format{Separator: ','} }

// beginTyped starts reading the file if it is a NumPy, Excel or Parquet file, and reports whether it is one of those.
func (f *file) beginTyped(wanted []shard.Column) (bool, error) {
	var begin func(io.ReaderAt, int64, []shard.Column) error
	switch filekind.Sniff(f.Source.Head(), filekind.Array|filekind.Zip|filekind.Parquet).Class {
	case filekind.Array:
		begin = f.beginArray
	case filekind.Zip:
		begin = f.beginWorkbook
	case filekind.Parquet:
		begin = f.beginParquet
	default:
		return false, nil
	}
	data, size, err := f.Source.ReaderAt(f.ctx)
	if err == nil {
		f.typed, f.whole = true, true
		err = begin(data, size, wanted)
	}
	if err == nil && f.sheet != nil {
		f.useCache("sheet", f.Options.Rules, f.sheet.name, f.Above, f.sheet.grouped)
	} else if err == nil && slices.ContainsFunc(f.columns, func(c Column) bool { return c.Feature != "" }) {
		f.useCache("typed", f.Options.Rules, "features")
	} else if err == nil {
		f.useCache("typed", f.Options.Rules)
	}
	// The ZIP file is not a workbook. Fall back on the text reader, which will reject it.
	if errors.Is(err, xlsx.ErrNotWorkbook) {
		f.typed = false
		return false, nil
	}
	return true, err
}

func (f *file) beginParquet(data io.ReaderAt, size int64, wanted []shard.Column) error {
	rows, err := parquetfile.Open(data, size)
	if err != nil {
		return f.fileError(err)
	}
	if f.Options.HFFeatures {
		if err := rows.ApplyFeatures(); err != nil {
			return f.fileError(fmt.Errorf("%w; write it again, or use %s", err, remedy.Set("data.hf_features", false)))
		}
	}
	f.setDurations(rows)
	periods, stored := rows.Periods(), slices.Clone(rows.Names())
	f.Reader, f.names = &typedRows{fieldReader: rows, stream: &f.stream, isFloat: rows.IsFloat}, rows.Names()
	if err := f.nameTyped(wanted); err != nil {
		return err
	}
	f.setFeatures(rows, len(stored))
	if !f.isTraining {
		return nil
	}
	for at, name := range f.names {
		o := f.Options
		if at >= len(stored) || name == "" || !o.Sniff && o.Ignored != nil && o.Ignored(name) {
			continue
		}
		if dtype := periods[stored[at]]; dtype != "" {
			f.note("period "+name, 0, "column %q has the pandas type %s, and is read as the number of periods since 1970; "+
				"to read dates, convert it with .dt.to_timestamp()", name, dtype)
		}
		// Watch string columns for markers such as "NA". Targets are excluded because they get their own warning.
		if rows.IsText(at) && o.UsualMissing && (o.Sniff || !o.Numeric(name) && !o.isTarget(name)) {
			f.texts = append(f.texts, at)
		}
	}
	return nil
}

// featureReader is a reader whose schema includes Hugging Face feature metadata. The interface keeps
// [parquetfile.Reader] out of method signatures. Otherwise every package that can reach that type would compile
// parquet-go's generics again, which slows down the build.
type featureReader interface {
	Classes(column int) []string
	IsImage(column int) bool
	IsList(column int) bool
}

// setFeatures sets the class names and types of a Parquet file's n columns from its Hugging Face feature metadata.
func (f *file) setFeatures(rows featureReader, n int) {
	for at := range min(n, len(f.columns)) {
		c := &f.columns[at]
		c.Classes = rows.Classes(at)
		switch {
		case rows.IsImage(at):
			c.Feature = "image"
		case c.Classes == nil:
		case !f.Options.HFFeatures:
			if name := f.names[at]; f.Options.Sniff && !f.Options.Series && f.Options.isTarget(name) {
				f.note("classes", 0, "the classes of %q are read as numbers; for their names, such as %q, use %s",
					name, c.Classes[0], remedy.Set("data.hf_features", true))
			}
		case rows.IsList(at):
			c.Feature = "list"
		default:
			c.Feature = "category"
		}
	}
}

// noteMissingTexts warns, once per column, if a string such as "NA" is treated as missing. In a format that has real
// nulls, such a string may well be meant as a value.
func (f *file) noteMissingTexts(row *readRow) {
	f.texts = slices.DeleteFunc(f.texts, func(at int) bool {
		field := strings.TrimSpace(row.fields[at])
		found := field != "" && slices.Contains(f.Options.MissingWords, field)
		if found {
			f.note("missing "+f.names[at], row.line, `column %q: the text %q counts as missing, although it is not a null; if it is a value, use %s`,
				f.names[at], field, remedy.Set("data.missing_words", []string{""}))
		}
		return found
	})
}

func (f *file) beginArray(data io.ReaderAt, size int64, wanted []shard.Column) error {
	rows, err := npy.Open(data, size)
	if err != nil {
		return f.fileError(err)
	}
	f.setDurations(rows)
	f.Reader, f.names = (&typedRows{fieldReader: rows, stream: &f.stream, isFloat: rows.IsFloat}), rows.Names()
	if f.names != nil {
		return f.nameTyped(wanted)
	}
	f.setHeader(false)
	f.names = make([]string, rows.Columns())
	if err := f.nameColumns(); err != nil {
		return err
	}
	// The array has exactly as many columns as the model has inputs, so assume that they are the inputs, in order.
	if f.Options.Unlabeled && len(f.names) == len(wanted) && !hasAll(f.names, wanted) {
		for i, c := range wanted {
			f.names[i] = c.Name
		}
	}
	f.makeTypedColumns(wanted)
	return nil
}

// durationReader is a reader whose schema identifies the columns that hold durations.
type durationReader interface {
	Durations() []int
	KeepUnits()
}

func (f *file) setDurations(rows durationReader) {
	if !f.Options.Rules.DurationsInSeconds() {
		rows.KeepUnits()
	}
	columns := rows.Durations()
	f.durations = func() []int { return columns }
}

// Durations returns the names of the current file's columns that store durations in a unit other than seconds.
func (f *file) Durations() (names []string) {
	if f.durations == nil {
		return nil
	}
	for _, at := range f.durations() {
		if at < len(f.names) {
			names = append(names, f.names[at])
		}
	}
	return names
}

// nameTyped sets the column names of a typed file. It uses the names stored in the file, unless the job declares that
// there is no header and the stored names lack a wanted column.
func (f *file) nameTyped(wanted []shard.Column) error {
	for i, name := range f.names {
		f.names[i] = strings.TrimSpace(name)
	}
	err := f.checkUnique(0)
	if !f.Options.Header && !hasAll(f.names, wanted) {
		err = f.nameColumns()
	}
	f.makeTypedColumns(wanted)
	return err
}

func (f *file) setHeader(header bool) {
	o := *f.Options
	o.Header = header
	f.Options = &o
}

// makeTypedColumns sets up the parsing of each column for a format with typed values, such as Parquet or JSON. In such
// a format, numbers always use a decimal point.
func (f *file) makeTypedColumns(wanted []shard.Column) {
	f.rename(wanted)
	byName := firstByName(wanted)
	for at, name := range f.names {
		c := f.typedColumn(name)
		// If the training column held percentages, expect them here too, because a spreadsheet stores 15% as 0.15.
		if want := byName[name]; want != nil && !f.isTraining && want.Unit == "%" {
			c.Expect("%")
		}
		if t, ok := f.Reader.(*typedRows); ok && t.isFloat != nil && t.isFloat(at) {
			// Treat a float column as having decimal points, as it would in a CSV export, where 41 is written 41.0.
			c.SeePoint()
		}
		f.columns = append(f.columns, c)
	}
}

func (f *file) typedColumn(name string) Column {
	return Column{Numbers: cell.Numbers{Fixed: true}, isNumber: f.Options.Numeric(name), typed: f.typed, decimal: f.Options.Decimal}
}
