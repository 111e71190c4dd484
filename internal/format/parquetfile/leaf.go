package parquetfile

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// leaf reads the values of a primitive column, which is a leaf of the Parquet schema. A value is valid only until the
// next value is peeked at or taken.
type leaf struct {
	name    string
	append  func([]byte, parquet.Value) []byte
	isText  bool // isText is true if the values must be quoted in JSON.
	isTime  bool
	isInt64 bool
	// isInteger is true for plain integers, and false for integers that encode something else, such as a time.
	isInteger bool
	scaled    bool   // scaled is true for durations that are stored in a unit other than seconds.
	err       *error // err points to the Reader's error, which all of its columns share.

	pages  parquet.Pages
	page   parquet.Page
	values parquet.ValueReader
	buffer []parquet.Value
	ahead  []parquet.Value
}

func (l *leaf) start(pages parquet.Pages) {
	if l.pages != nil {
		_ = l.pages.Close() // Ignore the error: Close only releases buffers.
	}
	l.pages, l.values, l.ahead = pages, nil, nil
}

// more reports whether the column has another value in the current row group.
func (l *leaf) more() bool {
	for len(l.ahead) == 0 && *l.err == nil {
		var err error
		if l.values == nil {
			parquet.Release(l.page)
			if l.page, err = l.pages.ReadPage(); err == io.EOF {
				return false
			} else if err == nil {
				l.values = l.page.Values()
			}
		} else {
			var n int
			n, err = l.values.ReadValues(l.buffer)
			l.ahead = l.buffer[:n]
			if err == io.EOF || n == 0 {
				l.values = nil
			}
		}
		if err != nil && err != io.EOF {
			*l.err = fmt.Errorf("column %q: %w", l.name, err)
		}
	}
	return len(l.ahead) > 0
}

func (l *leaf) peek() parquet.Value {
	if len(l.ahead) > 0 || l.more() {
		return l.ahead[0]
	}
	if *l.err == nil {
		*l.err = fmt.Errorf("column %q has too few values", l.name)
	}
	return parquet.Value{}
}

func (l *leaf) take() parquet.Value {
	v := l.peek()
	l.ahead = l.ahead[min(1, len(l.ahead)):]
	return v
}

func newLeaf(c *parquet.Column, element *format.SchemaElement, err *error) *leaf {
	l := &leaf{name: strings.Join(c.Path(), "."), err: err, buffer: make([]parquet.Value, 128)}
	logical := element.LogicalType.Value
	// Fall back to the type that the library derives from Parquet's older ConvertedType annotation.
	if t := c.Type().LogicalType(); t != nil && logical == nil {
		logical = t.Value
	}
	kind := parquet.Kind(element.Type.V)
	_, isIntType := logical.(*format.IntType)
	l.isInt64, l.isInteger = kind == parquet.Int64, (kind == parquet.Int32 || kind == parquet.Int64) && (logical == nil || isIntType)
	l.append, l.isText, l.isTime = appendPhysical, kind == parquet.ByteArray || kind == parquet.FixedLenByteArray || kind == parquet.Int96, kind == parquet.Int96
	switch t := logical.(type) {
	case *format.IntType:
		if !t.IsSigned {
			l.append = appendUnsigned
		}
	case *format.DecimalType:
		l.isText = false
		if t.Scale < 0 || t.Scale > maxScale {
			*err = fmt.Errorf("column %q has the invalid decimal scale %d", l.name, t.Scale)
		}
		l.append = func(dst []byte, v parquet.Value) []byte { return appendDecimal(dst, v, int(t.Scale)) }
	case *format.Float16Type:
		l.isText = false
		l.append = func(dst []byte, v parquet.Value) []byte {
			return cell.AppendFloat16(dst, binary.LittleEndian.Uint16(v.ByteArray()))
		}
	case *format.UUIDType:
		l.append = func(dst []byte, v parquet.Value) []byte {
			b := v.ByteArray()
			return fmt.Appendf(dst, "%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
		}
	case *format.DateType:
		l.isText, l.isTime = true, true
		l.append = func(dst []byte, v parquet.Value) []byte { return cell.AppendTime(dst, time.Unix(86400*signed(v), 0)) }
	case *format.TimeType:
		unit := t.Unit.Value.Duration()
		l.isText = true
		l.append = func(dst []byte, v parquet.Value) []byte { return cell.AppendClock(dst, time.Duration(signed(v))*unit) }
	case *format.TimestampType:
		unit, write := t.Unit.Value.Duration(), cell.AppendTime
		l.isText, l.isTime = true, true
		if t.IsAdjustedToUTC {
			write = cell.AppendInstant
		}
		l.append = func(dst []byte, v parquet.Value) []byte { return write(dst, cell.Ticks(v.Int64(), unit)) }
	case *format.StringType:
		l.append = func(dst []byte, v parquet.Value) []byte { return append(dst, v.ByteArray()...) }
	}
	return l
}

func signed(v parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

func appendUnsigned(dst []byte, v parquet.Value) []byte {
	if v.Kind() == parquet.Int32 {
		return strconv.AppendUint(dst, uint64(v.Uint32()), 10)
	}
	return strconv.AppendUint(dst, v.Uint64(), 10)
}

// appendPhysical appends the text of a value that has only a physical Parquet type, and no logical type.
func appendPhysical(dst []byte, v parquet.Value) []byte {
	switch v.Kind() {
	case parquet.Boolean:
		return cell.AppendBool(dst, v.Boolean())
	case parquet.Int32, parquet.Int64:
		return strconv.AppendInt(dst, signed(v), 10)
	case parquet.Float:
		return cell.AppendFloat(dst, float64(v.Float()), 32)
	case parquet.Double:
		return cell.AppendFloat(dst, v.Double(), 64)
	// Spark writes timestamps as Int96: the nanoseconds within the day, followed by the Julian day number.
	case parquet.Int96:
		const julian1970 = 2440588
		t := v.Int96()
		return cell.AppendTime(dst, time.Unix(86400*(int64(t[2])-julian1970), int64(t[1])<<32|int64(t[0])))
	}
	if b := v.ByteArray(); !utf8.Valid(b) {
		return base64.StdEncoding.AppendEncode(append(dst, "data:application/octet-stream;base64,"...), b)
	}
	return append(dst, v.ByteArray()...)
}

// maxScale is the largest number of decimal places that a decimal column may declare. The widest real type, decimal256,
// has 76 digits.
const maxScale = 100

func appendDecimal(dst []byte, v parquet.Value, scale int) []byte {
	n := new(big.Int)
	if v.Kind() == parquet.Int32 || v.Kind() == parquet.Int64 {
		n.SetInt64(signed(v))
	} else {
		b := v.ByteArray()
		if len(b) > maxScale {
			return append(dst, "inf"...)
		}
		n.SetBytes(b)
		// The bytes are in two's complement, so a set top bit means a negative number.
		if len(b) > 0 && b[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
		}
	}
	if n.Sign() < 0 {
		dst = append(dst, '-')
	}
	digits := n.Abs(n).String()
	digits = strings.Repeat("0", max(scale+1-len(digits), 0)) + digits
	dst = append(dst, digits[:len(digits)-scale]...)
	if scale > 0 {
		dst = append(append(dst, '.'), digits[len(digits)-scale:]...)
	}
	return dst
}

// appendJSON appends a value as JSON, for use inside a list or a map.
func (l *leaf) appendJSON(dst []byte, v parquet.Value) []byte {
	switch {
	case v.IsNull():
		return append(dst, "null"...)
	case v.Kind() == parquet.Boolean:
		return strconv.AppendBool(dst, v.Boolean())
	case l.isText:
		return appendQuoted(dst, string(l.append(nil, v)))
	}
	if out := l.append(dst, v); len(out) > len(dst) {
		return out
	}
	return append(dst, "null"...) // NaN has no text, so it is written as null.
}

func appendQuoted(dst []byte, text string) []byte {
	quoted, _ := json.Marshal(text) // Ignore the error: a string can always be encoded.
	return append(dst, quoted...)
}
