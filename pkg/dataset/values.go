package dataset

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Values encodes records that are Go values as those of a file are encoded. It is used by one
// goroutine at a time.
type Values struct {
	m       *shard.Manifest
	begin   core.ValueEncoder
	members bool // the members of objects are columns
}

// NewValues returns the Values for records like those that fitted is of. A record is
//
//	csv          a map[string]any from column to number, text, bool, or nil for a missing
//	             value; a date may be a time.Time, a list a []string or []any. An image is an
//	             image.Image, the []byte of its file or a data URL, never a path. If the only
//	             column is text, a string will do. A json.RawMessage of either is decoded when
//	             its turn comes. A column such as customer.age may be the member of a nested map.
//	             A column that had gaps in training may be left out
//	series       a []map[string]any, the rows of a window; rows without targets may follow, with
//	             the columns that are known in advance
//	tagged       a string, a []string of words, or a map[string]any with one of them
//	interactions the id of a user, or a map[string]any with it. The map may add an item or a slice of
//	             items to the user's history, for all records of the Stream
//	images, idx  an ImageFile, an image.Image, or a []byte of its pixels: channel after
//	             channel, row after row
//	arrays       a map[string]any with the numbers of each input, or those of the only one: slices
//	             that are nested as its shape says, or one slice in row-major order
func NewValues(spec Spec, fitted *shard.Manifest) (*Values, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	begin, err := spec.Options.Reader().Values(m)
	_, arrays := spec.Options.(*Arrays)
	return &Values{m, begin, !arrays && rules.Version(spec.Rules()).MembersAreColumns()}, err
}

// Stream returns the records as a Stream, which must not be used beside another one of v.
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
			if r.Number = int64(i); err != nil {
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

// flat returns a decoded record, in which the members of objects are columns.
func (v *Values) flat(record any) any {
	text, _ := record.(json.RawMessage)
	if record = decoded(record); !v.members {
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

// decoded returns the value of a record that is valid JSON, and any other record as it is.
func decoded(record any) (value any) {
	text, ok := record.(json.RawMessage)
	if !ok {
		return record
	}
	d := json.NewDecoder(bytes.NewReader(text))
	if d.UseNumber(); d.Decode(&value) != nil {
		return record
	}
	return value
}
