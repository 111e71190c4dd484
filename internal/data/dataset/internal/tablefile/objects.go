package tablefile

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/datafile"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
)

// Object is one whole record of a JSON or Parquet file. It serves data formats whose records are nested and cannot be
// split into columns.
type Object struct {
	Source *datafile.File
	// JSON is the record's text, which has not been validated. The slice is valid until the next record is read.
	JSON []byte
	// Line is the line on which the record begins, or 0 if the file has no lines. IsLine reports that the file is JSON
	// Lines.
	Line   int
	IsLine bool
	// Unusual reports that the file is JSON, but is neither JSON Lines nor a single array of objects.
	Unusual bool
	// Number is the 0-based index of the record within its file.
	Number int64
	// ID is the key or index under which the record is stored in a JSON document, or "".
	ID string
}

// Objects calls f for each record in a table's JSON or Parquet files, in order. A JSON document that itself has one of
// the given keys is treated as a single record.
func Objects(ctx context.Context, dir datafile.Dir, s File, encoding string, keys []string, f func(Object) error) error {
	list, err := dir.TableFiles(ctx, s.Field, s.Name)
	if err != nil {
		return err
	}

	for _, part := range list {
		src, err := dir.Open(s.Field, part.Name)
		if err != nil {
			return err
		}

		one := &file{stream: stream{Source: src, ctx: ctx}, Options: &Options{Encoding: encoding, Header: true}, isTraining: s.Training}
		switch {
		case src.Is(filekind.Parquet):
			err = one.parquetObjects(f)
		case namedJSON(src.Name):
			err = one.jsonObjects(keys, f)
		default:
			err = src.Errorf("the file is not a Parquet file; copy it again, or give it the extension of its format, such as .jsonl")
		}
		if err = cmp.Or(err, src.Close()); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) jsonObjects(keys []string, each func(Object) error) error {
	o := f.jsonOptions(nil)
	o.Columns, o.AnyColumn, o.Keyed = keys, true, true
	records, err := textfile.NewJSONRecords(func() (io.Reader, error) {
		text, err := f.openText()
		return explainedReader{text, f.Source}, err
	}, o)

	for n := int64(0); err == nil; n++ {
		var record []byte
		if record, err = records.Next(); err != nil {
			break
		}
		object := Object{Source: f.Source, JSON: record, Line: records.Line(), IsLine: records.Lines(), Number: n}
		object.Unusual = !records.Lines() && !records.InList()
		if ids := records.IDs(); n < int64(len(ids)) {
			object.ID = ids[n]
		}
		if err := each(object); err != nil {
			return err
		}
	}

	if err == io.EOF {
		return nil
	}
	return f.jsonError(err)
}

// explainedReader wraps I/O errors in a datafile.Error, so that callers can distinguish them from errors in the file's
// content.
type explainedReader struct {
	text   io.Reader
	source *datafile.File
}

func (r explainedReader) Read(p []byte) (int, error) {
	n, err := r.text.Read(p)
	if err != nil && err != io.EOF && !errors.As(err, new(*datafile.Error)) {
		err = r.source.Unreadable(err)
	}
	return n, err
}

func (f *file) parquetObjects(each func(Object) error) error {
	data, size, err := f.Source.ReaderAt(f.ctx)
	if err != nil {
		return err
	}
	rows, err := parquetfile.Open(data, size)

	var record []byte
	for n := int64(0); err == nil; n++ {
		if record, err = rows.AppendObject(record[:0]); err != nil {
			break
		}
		if err := each(Object{Source: f.Source, JSON: record, Number: n}); err != nil {
			return err
		}
	}

	if err == io.EOF {
		return nil
	}
	return f.fileError(err)
}
