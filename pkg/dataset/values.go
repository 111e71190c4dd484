package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/shapes"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Values encodes records that are Go values as those of a file are encoded. It is used by one
// goroutine at a time.
type Values struct {
	m     *shard.Manifest
	begin valueEncoder
}

// valueEncoder begins a stream, on which earlier ones have no effect, and returns its encodeValue.
type valueEncoder func(context.Context) encodeValue

// encodeValue encodes a Go value as a record with columns and warnings.
type encodeValue func(record any) (Record, error)

// NewValues returns the Values for records like those that fitted is of. A record is
//
//	csv          a map[string]any from column to number, text, bool, or nil for a missing
//	             value; a date may be a time.Time, a list a []string or []any. An image is an
//	             image.Image, the []byte of its file or a data URL, never a path. If the only
//	             column is text, a string will do. A json.RawMessage of either is decoded when
//	             its turn comes
//	series       a []map[string]any, the rows of a window; rows without targets may follow, with
//	             the columns that are known in advance
//	images, idx  an ImageFile, an image.Image, or a []byte of its pixels: channel after
//	             channel, row after row
func NewValues(spec Spec, fitted *shard.Manifest) (*Values, error) {
	m, err := newRecords(spec, fitted, false)
	if err != nil {
		return nil, err
	}
	begin, err := spec.Options.values(m)
	return &Values{m, begin}, err
}

// Stream returns the records as a Stream, which must not be used beside another one of v.
func (v *Values) Stream(records ...any) *Stream {
	return newStream(v.m, func(ctx context.Context, keep []string, f func(*Record) error) error {
		encode := v.begin(ctx)
		for i, record := range records {
			if err := ctx.Err(); err != nil {
				return err
			}
			record = decoded(record)
			r, err := encode(record)
			err = public(err)
			if len(keep) > 0 {
				r.keepValues(record, keep)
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

func (o *Images) values(m *shard.Manifest) (valueEncoder, error) {
	o = o.of(m.Fit)
	return imageValues(m, o.rules(), func(out []byte, img *imagefile.Image) error {
		o.encoder().Encode(out, img)
		return nil
	}), nil
}

func (o *IDX) values(m *shard.Manifest) (valueEncoder, error) {
	dims := m.Input.Shape
	return imageValues(m, new(Images).rules(), func(out []byte, img *imagefile.Image) error {
		if len(dims) != 3 || dims[0] != 1 && dims[0] != 3 || dims[1] != img.Height || dims[2] != img.Width {
			return fmt.Errorf("is an image of %d x %d pixels, but the model reads records of shape %s", img.Height, img.Width, wording.Shape(dims))
		}
		pixels := &Images{Height: dims[1], Width: dims[2], Grey: dims[0] == 1}
		pixels.encoder().Encode(out, img)
		return nil
	}), nil
}

// imageValues encodes pixels as they are, and images by draw.
func imageValues(m *shard.Manifest, rules imagefile.Rules, draw func(out []byte, img *imagefile.Image) error) valueEncoder {
	out := make([]byte, shapes.Size(m.Input.Shape))
	encode := func(ctx context.Context, record any) (Record, error) {
		switch v := record.(type) {
		case image.Image:
			return Record{planes: [][]byte{out}}, draw(out, imagefile.Of(v, rules))
		case ImageFile:
			release, err := imagefile.Reserve(ctx, v)
			if err != nil {
				return Record{}, err
			}
			defer release()
			img, err := imagefile.Decode(v, rules)
			if err != nil {
				return Record{}, err
			}
			return Record{planes: [][]byte{out}}, draw(out, img)
		case []byte:
			if len(v) != len(out) {
				return Record{}, fmt.Errorf("has %s, but the model reads %d: %s", wording.Plural(len(v), "pixel"), len(out), wording.Shape(m.Input.Shape))
			}
			return Record{planes: [][]byte{v}}, nil
		}
		return Record{}, fmt.Errorf("is a %T; expected an image.Image, or a []byte of its %d pixels", record, len(out))
	}
	return func(ctx context.Context) encodeValue {
		return func(record any) (Record, error) { return encode(ctx, record) }
	}
}

func (o *Text) values(m *shard.Manifest) (valueEncoder, error) {
	_, err := o.planes(m, false)
	return nil, err
}

// keepValues sets the kept fields of r from a record that is a Go value.
func (r *Record) keepValues(record any, keep []string) {
	var rows []map[string]any
	switch v := record.(type) {
	case string: // the only column
		r.Kept = slices.Repeat([]string{v}, len(keep))
	case map[string]any:
		rows = append(rows, v)
	case []map[string]any:
		if rows = v; r.Forecast != nil {
			rows = v[r.Number:][:r.Forecast.window]
		}
	}
	for _, row := range rows {
		r.Kept = make([]string, len(keep))
		for i, name := range keep {
			switch v := row[name].(type) {
			case nil:
			case []byte, image.Image:
				r.Kept[i] = dataURL
			case []string, []any, map[string]any:
				text, _ := json.Marshal(v) // what JSON cannot hold is kept as ""
				r.Kept[i] = string(text)
			default:
				r.Kept[i] = fmt.Sprint(v)
			}
		}
		r.window = append(r.window, r.Kept)
	}
}
