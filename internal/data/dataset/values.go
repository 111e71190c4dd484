package dataset

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Values encodes records that are given as Go values, in the same way as records from a file. It is not safe for
// concurrent use.
type Values struct {
	m       *shard.Manifest
	begin   core.ValueEncoder
	members bool // true if the members of nested objects become separate columns
}

// NewValues returns a Values that encodes records with the preprocessing in the given manifest. The Go type of a record
// depends on the format:
//
//	csv          A map[string]any from column name to a number, a string, a bool, or nil for
//	             a missing value. A date may be a time.Time, and a list a []string or []any.
//	             An image is an image.Image, the []byte of its file or a data URL, but never a
//	             path. If the only column is text, the record may be a plain string. A
//	             json.RawMessage that holds either form is decoded when it is reached. A
//	             column such as customer.age may be given as a member of a nested map. A
//	             column that had missing values in training may be left out.
//	series       A []map[string]any with the rows of an input window. Rows without targets may
//	             follow, to supply the columns that are known in advance.
//	tagged       A string, a []string of words, or a map[string]any that contains either.
//	interactions A user's id, or a map[string]any that contains it. The map may add an item or
//	             a slice of items to the user's history, for all records of the Stream.
//	images, idx  An ImageFile, an image.Image, or a []byte of pixels in the order (channel,
//	             row, column).
//	arrays       A map[string]any with the numbers of each input. If there is only one input,
//	             its numbers may be given directly. They are either slices that are nested to
//	             match the input's shape, or one slice in row-major order.
func NewValues(spec Spec, fitted *shard.Manifest) (*Values, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	begin, err := spec.Options.Reader().Values(m)
	_, arrays := spec.Options.(*Arrays)
	return &Values{m, begin, !arrays && rules.Version(spec.Rules()).MembersAreColumns()}, err
}

// Stream returns a Stream over the given records. Streams from the same Values must not be used at the same time.
func (v *Values) Stream(records ...any) *Stream {
	return newStream(v.m, func(ctx context.Context, keep []string, f func(*Record) error) error {
		encode := v.begin(ctx, func(yield func(any) bool) {
			for i := 0; i < len(records) && yield(v.flat(records[i])); i++ {
			}
		})
		for i, record := range records {
			if err := ctx.Err(); err != nil {
				return err
			}
			record = v.flat(record)
			r, err := encode(record)
			err = core.Public(err)
			if len(keep) > 0 {
				tables.KeepValues(&r, record, keep)
			}
			r.Number = int64(i)
			if err != nil {
				r.Warnings = nil
				r.Err = &Error{Record: r.Number, HasRecord: true, Msg: err.Error(), Err: err}
				if e, ok := err.(*Error); ok {
					r.Err.Msg = e.Msg
				}
			}
			if err := f(&r); err != nil {
				return err
			}
		}
		return nil
	})
}

// flat decodes a record that is raw JSON. If v.members is set, it also flattens nested objects, so that each member
// becomes a column.
func (v *Values) flat(record any) any {
	text, _ := record.(json.RawMessage)
	record = decoded(record)
	if !v.members {
		return record
	}
	switch record := record.(type) {
	case map[string]any:
		return textfile.Flatten(record, text)
	case []map[string]any:
		rows := make([]map[string]any, len(record))
		for i, row := range record {
			rows[i] = textfile.Flatten(row, nil)
		}
		return rows
	}
	return record
}

// decoded unmarshals a record that is a json.RawMessage with valid JSON. Any other record is returned unchanged.
func decoded(record any) (value any) {
	text, ok := record.(json.RawMessage)
	if !ok {
		return record
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return record
	}
	return value
}
