package cell

import (
	"math"
	"strconv"
	"time"

	"github.com/x448/float16"
)

// This file writes the typed values of binary tables as the fields that a CSV export of the table has.
// Numbers take the shortest text that parses back to the same value; a missing value is the empty field.

// The fields of booleans, as pandas writes them.
const (
	True  = "True"
	False = "False"
)

// AppendBool appends True or False.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, True...)
	}
	return append(dst, False...)
}

// AppendFloat appends a number that is stored in 32 or 64 bits. NaN is missing.
func AppendFloat(dst []byte, v float64, bits int) []byte {
	switch size := math.Abs(v); {
	case math.IsNaN(v):
		return dst
	case size == 0 || 1e-5 <= size && size < 1e21:
		return strconv.AppendFloat(dst, v, 'f', -1, bits)
	}
	return strconv.AppendFloat(dst, v, 'g', -1, bits)
}

// AppendFloat16 appends the half-precision number with these bits.
func AppendFloat16(dst []byte, bits uint16) []byte {
	v := float64(float16.Frombits(bits).Float32())
	for digits := range 5 {
		short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'e', digits, 64), 64) // it was just formatted
		if float16.Fromfloat32(float32(short)).Bits() == bits {
			return AppendFloat(dst, short, 64)
		}
	}
	return AppendFloat(dst, v, 32)
}

// AppendTime appends a time without a zone: 2024-01-31 13:45:00.5, or only the date at midnight.
func AppendTime(dst []byte, t time.Time) []byte {
	t = t.UTC()
	if h, m, s := t.Clock(); h+m+s+t.Nanosecond() == 0 {
		return t.AppendFormat(dst, time.DateOnly)
	}
	return t.AppendFormat(dst, "2006-01-02 15:04:05.999999999")
}

// AppendInstant appends a time in UTC, with its offset.
func AppendInstant(dst []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(dst, "2006-01-02 15:04:05.999999999-07:00")
}

// AppendClock appends a time of day.
func AppendClock(dst []byte, sinceMidnight time.Duration) []byte {
	return time.Time{}.Add(sinceMidnight).AppendFormat(dst, "15:04:05.999999999")
}

// AppendSeconds appends a duration of n units in seconds.
func AppendSeconds(dst []byte, n int64, unit time.Duration) []byte {
	if unit >= time.Second {
		return AppendFloat(dst, float64(n)*unit.Seconds(), 64)
	}
	return AppendFloat(dst, float64(n)/float64(time.Second/unit), 64)
}

// Ticks returns the time that is n units after 1970. The unit divides a second.
func Ticks(n int64, unit time.Duration) time.Time {
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit))
}

// Row builds the fields of a row with one allocation.
type Row struct {
	// Text holds the fields so far; append to it, then call End.
	Text   []byte
	ends   []int
	fields []string
}

// End ends a field.
func (r *Row) End() { r.ends = append(r.ends, len(r.Text)) }

// Fields returns the fields and starts a new row. The slice is reused.
func (r *Row) Fields() []string {
	text, from := string(r.Text), 0
	r.fields = r.fields[:0]
	for _, end := range r.ends {
		r.fields, from = append(r.fields, text[from:end]), end
	}
	r.Text, r.ends = r.Text[:0], r.ends[:0]
	return r.fields
}

// Example shows in a message how to write a value of the type "number" or "date".
func Example(kind string) string {
	if kind == "date" {
		return "2024-01-31"
	}
	return "-1234.5"
}
