package tables

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"image"
	"image/png"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/internal/format/textfile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *CSV) values(m *shard.Manifest) (core.ValueEncoder, error) {
	c, err := NewValueEncoder(WithDefaults(o), m)
	if err != nil {
		return nil, err
	}
	text := len(m.Fit.Columns) == 1 && m.Fit.Columns[0].Type == core.ColText
	return c.Restarting(func(record any) (core.Record, error) {
		if s, ok := record.(string); ok && text {
			record = map[string]any{c.Rows.Names[0]: s}
		}
		err := c.value(record)
		r := core.NewRecord(c.Planes...)
		r.Warnings = c.RowWarnings
		if err == nil {
			core.SetDrifted(&r, c.drifted())
		}
		return r, err
	}), nil
}

// Restarting wraps an encoding function in a ValueEncoder that resets the RowEncoder at the start of each stream of
// records. Units and number formats that were detected in one stream then do not affect the next.
func (c *RowEncoder) Restarting(encode core.EncodeValue) core.ValueEncoder {
	initial := slices.Clone(c.Rows.Columns)
	return func(ctx context.Context, records iter.Seq[any]) core.EncodeValue {
		c.ctx, c.records, c.dateOrders = ctx, records, nil
		copy(c.Rows.Columns, initial)
		c.rowsSeen = 0
		for i := range c.Inputs {
			c.Inputs[i].Missing = 0
		}
		return encode
	}
}

// NewValueEncoder returns a RowEncoder for unlabeled rows that are passed as maps from column name to Go value.
func NewValueEncoder(o *CSV, m *shard.Manifest) (*RowEncoder, error) {
	o.unlabelled = true
	options := ReadOptions(o)
	options.Optional = newOptionalKeys(o, m).accept
	return NewRowEncoder(o, tablefile.InMemory(options, m.Fit.Columns), m)
}

// value encodes one row that is passed as a map from column name to Go value.
func (c *RowEncoder) value(record any) error {
	if err := c.SetFields(record); err != nil {
		return err
	}
	_, err := c.EncodeRow()
	for i := range c.Inputs {
		if warning := c.absent[c.Inputs[i].Name]; warning != "" {
			c.warnRow(&c.Inputs[i], "%s", warning)
		}
	}
	return err
}

// findAbsent handles the columns that are absent from row, whose nested objects must already be flattened. It returns
// an error if a required column is absent, and stores warnings about the others in c.absent.
func (c *RowEncoder) findAbsent(row map[string]any) error {
	c.absent = nil
	var names []string
	for _, name := range c.Rows.Names {
		if _, given := row[name]; !given {
			names = append(names, name)
		}
	}
	if names == nil {
		return nil
	}

	keys := slices.Sorted(maps.Keys(row))
	optional := c.Rows.Options.Optional(names, keys)
	members := c.Opts.rules().MembersAreColumns()
	c.absent = map[string]string{}
	for _, name := range names {
		warning, isOptional := optional[name]
		blank, object := parentOf(row, name)
		switch {
		case isOptional && warning == "", members && blank:
		case members && object:
			c.absent[name] = "its object lacks this member, so it counts as missing"
		case isOptional:
			c.absent[name] = warning
		default:
			others := slices.DeleteFunc(keys, func(key string) bool { return slices.Contains(c.Rows.Names, key) })
			return fmt.Errorf("the record has no column %q%s; use null (nil in Go) for a missing value", name, misspelling(name, others))
		}
	}
	return nil
}

// parentOf takes a dotted path such as "a.b", and looks up its closest ancestor in a flattened row. The first result is
// true if the ancestor's value is null or empty, and the second if that value is a JSON object.
func parentOf(row map[string]any, member string) (blank, object bool) {
	for path := range textfile.Parents(member) {
		if v, given := row[path]; given {
			list, isList := v.([]any)
			nested, isNested := v.(textfile.Nested)
			return v == nil || v == "" || isList && len(list) == 0, isNested && nested.IsObject()
		}
	}
	return false, false
}

// SetFields makes the given record the current row. The record must be a map from column name to value.
func (c *RowEncoder) SetFields(record any) error {
	row, ok := record.(map[string]any)
	if !ok {
		return fmt.Errorf("the record must be an object (a map in Go) with the columns %s, but it is %s", strings.Join(c.Rows.Names, ", "), wording.Kind(record))
	}
	c.fields, row = c.fields[:0], c.Rows.Renamed(row, c.Rows.Names)
	if err := c.findAbsent(row); err != nil {
		return err
	}

	for _, name := range c.Rows.Names {
		v := row[name]
		field, err := FieldOf(c.Opts, c.asTrained(name, v))
		if kind := ColumnType(c.Opts, name); err == nil && !fitsType(v, kind) {
			err = wrongKind(v, kind)
		}
		if err != nil {
			return fmt.Errorf("column %q %w", name, err)
		}
		c.fields = append(c.fields, field)
	}
	c.given = row
	c.Rows.SetFields(c.fields)
	return nil
}

// asTrained converts v to text in the two cases where the default formatting would not match the training set. A
// time.Time keeps its time zone if the column is listed in data.zones. A float is written with an exponent if the
// training set has a category that is spelled that way. Other values are returned unchanged.
func (c *RowEncoder) asTrained(name string, v any) any {
	switch v := v.(type) {
	case time.Time:
		if c.Opts.Zones[name] != "" {
			return v.Format(time.RFC3339Nano)
		}
	case float64, float32:
		if short := fmt.Sprintf("%g", v); c.hasExponent(name, short) {
			return short
		}
	case []float64, []float32:
		if ColumnType(c.Opts, name) != core.ColList {
			break
		}
		tags := strings.Fields(strings.Trim(fmt.Sprintf("%g", v), "[]"))
		if slices.ContainsFunc(tags, func(tag string) bool { return c.hasExponent(name, tag) }) {
			return "[" + strings.Join(tags, ",") + "]"
		}
	}
	return v
}

// hasExponent reports whether the named column has the given category and that category is written with an exponent,
// such as 2e+06.
func (c *RowEncoder) hasExponent(name, category string) bool {
	if c.exponents == nil {
		c.exponents = map[[2]string]bool{}
		for i := range c.Inputs {
			for _, word := range c.Inputs[i].Column.Categories {
				if strings.Contains(word, "e+") || strings.Contains(word, "e-") {
					c.exponents[[2]string{c.Inputs[i].Name, word}] = true
				}
			}
		}
	}
	return c.exponents[[2]string{name, category}]
}

// warnAmbiguous warns if text is an ambiguous number, such as "1.500", that was parsed as v. It does not warn if the
// decimal separator of the job or of the training set confirms that interpretation.
func (c *RowEncoder) warnAmbiguous(col *csvColumn, text string, v float64) {
	alone := cell.Numbers{Rules: c.Opts.rules(), Unit: col.Unit}
	text = strings.TrimSpace(text)
	if _, err := alone.Read(text); !errors.Is(err, cell.ErrDoubt) {
		return
	}
	point, comma := alone.Meanings(text)
	if sign := cmp.Or(c.Opts.Decimal, col.Decimal, "."); sign == "." && v == point || sign == "," && v == comma {
		return
	}
	c.warnRow(col, "%q may be %v or %v, and is read as %v; pass a number instead of a string", text, point, comma, v)
}

// wrongKind returns the error for a value that is not allowed in a column of the given type. The message follows the
// name of the column.
func wrongKind(v any, columnType string) error {
	want := "one string"
	switch columnType {
	case core.ColNumber:
		want = "one number"
	case core.ColDate:
		want = "one date"
	case core.ColCategory:
		want = "one category"
	case core.ColID:
		want = "one ID"
	case core.ColImage:
		want = "one image"
	case core.ColList:
		want = "a list of tags"
	case core.ColVector:
		want = "a list of numbers"
	}

	if _, isList := v.([]any); isList {
		return fmt.Errorf("must be %s, but it is a list. To send several records, send a list of objects", want)
	}
	return fmt.Errorf("must be %s, but it is %s", want, wording.Kind(v))
}

// fitsType reports whether the Go value v is allowed in a column of the given type. Numbers, strings and bools are
// allowed in every column.
func fitsType(v any, kind string) bool {
	holdsJSON := kind == core.ColText || kind == core.ColCategory || kind == core.ColID || kind == core.ColList
	switch v := v.(type) {
	case textfile.Nested:
		return holdsJSON
	case []any:
		return kind == core.ColList || kind == core.ColVector || holdsJSON && len(v) == 0
	case []string:
		return kind == core.ColList
	case []float32, []float64:
		return kind == core.ColList || kind == core.ColVector
	case []byte, image.Image:
		return kind == core.ColImage
	}
	return true
}

// FieldOf formats a Go value as the text that a field in the job's data files would contain.
func FieldOf(o *CSV, v any) (string, error) {
	switch v := v.(type) {
	case nil:
		if len(o.MissingWords) > 0 {
			return o.MissingWords[0], nil
		}
		return "", nil
	case string:
		return v, nil
	case textfile.Nested:
		return v.String(), nil
	case json.Number:
		return v.String(), nil
	case float64:
		return formatFloat(v, 64), nil
	case float32:
		return formatFloat(float64(v), 32), nil
	case bool, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64:
		return fmt.Sprint(v), nil
	case time.Time:
		return v.UTC().Format(time.DateTime), nil
	case []string, []any:
		list, err := json.Marshal(v)
		return string(list), err
	case []float32:
		return formatFloats(v, 32), nil
	case []float64:
		return formatFloats(v, 64), nil
	case []byte:
		return InlineImage(v), nil
	case image.Image:
		var file bytes.Buffer
		err := (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&file, v)
		return InlineImage(file.Bytes()), err
	}
	return "", fmt.Errorf("has an unsupported type: it is %s; expected a plain number, string or boolean, or null", wording.Kind(v))
}

// formatFloat formats a number in the same way as the Parquet reader does, so that an id or a Unix time keeps all of
// its digits.
func formatFloat(v float64, bits int) string {
	if math.IsNaN(v) {
		return "NaN"
	}
	return string(cell.AppendFloat(nil, v, bits))
}

// formatFloats formats a list of numbers like a JSON array, except that it allows NaN.
func formatFloats[F float32 | float64](list []F, bits int) string {
	items := make([]string, len(list))
	for i, v := range list {
		items[i] = formatFloat(float64(v), bits)
	}
	return "[" + strings.Join(items, ",") + "]"
}

// KeepValues copies the listed columns from a record that is given as a Go value into r.Kept, so that they can be shown
// beside a prediction.
func KeepValues(r *core.Record, record any, keep []string) {
	var rows []map[string]any
	switch v := record.(type) {
	case string: // A plain string is the value of the table's only column.
		r.Kept = slices.Repeat([]string{v}, len(keep))
	case map[string]any:
		rows = append(rows, v)
	case []map[string]any:
		rows = v
		if r.Forecast != nil {
			rows = v[r.Number:][:core.DetailsOf(r.Forecast).Window]
		}
	}
	for _, row := range rows {
		r.Kept = make([]string, len(keep))
		for i, name := range keep {
			switch v := row[name].(type) {
			case nil:
			case []byte, image.Image:
				r.Kept[i] = DataURL
			case []string, []any, []float32, []float64, map[string]any:
				text, _ := json.Marshal(v) // Ignore the error: a value that JSON cannot represent is kept as "".
				r.Kept[i] = string(text)
			default:
				r.Kept[i] = fmt.Sprint(v)
			}
		}
		core.DataOf(r).Window = append(core.DataOf(r).Window, r.Kept)
	}
}
