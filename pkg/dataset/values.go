package dataset

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"image"
	"image/png"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/suggest"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tabular"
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

func (o *CSV) values(m *shard.Manifest) (valueEncoder, error) {
	c, err := o.withDefaults().valueRowEncoder(m)
	if err != nil {
		return nil, err
	}
	text := len(m.Fit.Columns) == 1 && m.Fit.Columns[0].Type == colText
	return c.restarting(func(record any) (Record, error) {
		if s, ok := record.(string); ok && text {
			record = map[string]any{c.rows.Names[0]: s}
		}
		err := c.value(record)
		return Record{planes: c.planes, Warnings: c.rowWarnings}, err
	}), nil
}

// restarting returns a valueEncoder that makes c forget the units and notations of earlier streams.
func (c *rowEncoder) restarting(encode encodeValue) valueEncoder {
	initial := slices.Clone(c.rows.Columns)
	return func(ctx context.Context) encodeValue {
		c.ctx = ctx
		copy(c.rows.Columns, initial)
		return encode
	}
}

// valueRowEncoder encodes rows that are given as maps from column to value.
func (o *CSV) valueRowEncoder(m *shard.Manifest) (*rowEncoder, error) {
	o.unlabelled = true
	return o.newRowEncoder(tabular.InMemory(o.readOptions(), m.Fit.Columns), m)
}

// value encodes one row.
func (c *rowEncoder) value(record any) error {
	if err := c.setFields(record); err != nil {
		return err
	}
	_, err := c.encodeRow()
	return err
}

// setFields makes a map from column to value the current row.
func (c *rowEncoder) setFields(record any) error {
	row, ok := record.(map[string]any)
	if !ok {
		return fmt.Errorf("is a %T; expected a map[string]any with the columns %s", record, strings.Join(c.rows.Names, ", "))
	}
	c.fields = c.fields[:0]
	for _, name := range c.rows.Names {
		v, given := row[name]
		if !given {
			has := slices.Sorted(maps.Keys(row))
			return fmt.Errorf("has no column %q%s; give null (nil in Go) for a missing value", name, suggest.DidYouMean(name, has))
		}
		field, err := c.opts.write(v)
		if kind := c.opts.kind(name); err == nil && !fitsType(v, kind) {
			err = fmt.Errorf("is a %T, but the column is of type %s", v, kind)
		}
		if err != nil {
			return fmt.Errorf("column %q %w", name, err)
		}
		c.fields = append(c.fields, field)
	}
	c.rows.SetFields(c.fields)
	return nil
}

// fitsType reports whether a column of a type takes a value; all take numbers, texts and bools.
func fitsType(v any, kind string) bool {
	switch v.(type) {
	case []string, []any:
		return kind == colList
	case []byte, image.Image:
		return kind == colImage
	}
	return true
}

// write writes a value as the files of the job do.
func (o *CSV) write(v any) (string, error) {
	switch v := v.(type) {
	case nil:
		if len(o.MissingWords) > 0 {
			return o.MissingWords[0], nil
		}
		return "", nil
	case string:
		return v, nil
	case json.Number:
		return v.String(), nil
	case float64:
		return strconv.FormatFloat(v, 'g', -1, 64), nil
	case float32:
		return strconv.FormatFloat(float64(v), 'g', -1, 32), nil
	case bool, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64:
		return fmt.Sprint(v), nil
	case time.Time:
		return v.UTC().Format(time.DateTime), nil
	case []string, []any:
		list, err := json.Marshal(v)
		return string(list), err
	case []byte:
		return inlineImage(v), nil
	case image.Image:
		var file bytes.Buffer
		err := (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&file, v)
		return inlineImage(file.Bytes()), err
	}
	return "", fmt.Errorf("is a %T; expected a number, text, a bool or nil", v)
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
	out := make([]byte, product(m.Input.Shape))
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
