package cell

import (
	"math"
	"strconv"
	"time"

	"github.com/x448/float16"
)

// This file formats the typed values of binary tables as the text that a CSV export of the table would contain. A
// number gets the shortest text that parses back to the same value. A missing value becomes an empty field.

// These are the texts of boolean values, as pandas writes them.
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

// AppendFloat appends the text of a 32-bit or 64-bit float. It appends nothing for NaN, which is a missing value.
func AppendFloat(dst []byte, v float64, bits int) []byte {
	switch size := math.Abs(v); {
	case math.IsNaN(v):
		return dst
	case size == 0 || 1e-5 <= size && size < 1e21:
		return strconv.AppendFloat(dst, v, 'f', -1, bits)
	}
	return strconv.AppendFloat(dst, v, 'g', -1, bits)
}

// AppendFloat16 appends the shortest text that parses back to the given half-precision bit pattern.
func AppendFloat16(dst []byte, bits uint16) []byte {
	v := float64(float16.Frombits(bits).Float32())
	for digits := range 5 {
		// Ignore the error: the text comes from FormatFloat, so it always parses.
		short, _ := strconv.ParseFloat(strconv.FormatFloat(v, 'e', digits, 64), 64)
		if float16.Fromfloat32(float32(short)).Bits() == bits {
			return AppendFloat(dst, short, 64)
		}
	}
	return AppendFloat(dst, v, 32)
}

// AppendTime appends a time without a time zone, such as 2024-01-31 13:45:00.5. If the time is midnight, it appends
// only the date.
func AppendTime(dst []byte, t time.Time) []byte {
	t = t.UTC()
	if h, m, s := t.Clock(); h+m+s+t.Nanosecond() == 0 {
		return t.AppendFormat(dst, time.DateOnly)
	}
	return t.AppendFormat(dst, "2006-01-02 15:04:05.999999999")
}

// AppendInstant appends a time in UTC, followed by the offset +00:00.
func AppendInstant(dst []byte, t time.Time) []byte {
	return t.UTC().AppendFormat(dst, "2006-01-02 15:04:05.999999999-07:00")
}

// AppendClock appends a time of day.
func AppendClock(dst []byte, sinceMidnight time.Duration) []byte {
	return time.Time{}.Add(sinceMidnight).AppendFormat(dst, "15:04:05.999999999")
}

// AppendSeconds converts a duration of n units to seconds, and appends that number.
func AppendSeconds(dst []byte, n int64, unit time.Duration) []byte {
	if unit >= time.Second {
		return AppendFloat(dst, float64(n)*unit.Seconds(), 64)
	}
	return AppendFloat(dst, float64(n)/float64(time.Second/unit), 64)
}

// Ticks returns the time that is n units after the Unix epoch. A second must be a whole multiple of the unit.
func Ticks(n int64, unit time.Duration) time.Time {
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit))
}

// Row builds the text fields of a table row, using a single allocation for all of them.
type Row struct {
	// Text holds the concatenated fields of the current row. Append a field's text to it, and then call End.
	Text   []byte
	ends   []int
	fields []string
}

// End marks the end of the current field.
func (r *Row) End() { r.ends = append(r.ends, len(r.Text)) }

// Fields returns the fields of the current row, and starts a new row. The next call reuses the returned slice.
func (r *Row) Fields() []string {
	text, from := string(r.Text), 0
	r.fields = r.fields[:0]
	for _, end := range r.ends {
		r.fields, from = append(r.fields, text[from:end]), end
	}
	r.Text, r.ends = r.Text[:0], r.ends[:0]
	return r.fields
}

// Example returns a well-formed sample value of the type "number" or "date", for use in error messages.
func Example(kind string) string {
	if kind == "date" {
		return "2024-01-31"
	}
	return "-1234.5"
}
