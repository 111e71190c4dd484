// Package number formats numeric results, including NaN and infinities, as short text for people and as JSON for
// programs.
package number

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
)

// Text formats a loss, metric or prediction with about four significant digits. Up to twelve digits before the decimal
// point are printed in full. NaN is printed as "undefined".
func Text(v float64) string {
	switch a := math.Abs(v); {
	case math.IsNaN(v):
		return "undefined"
	case math.IsInf(v, 0):
		return strconv.FormatFloat(v, 'f', -1, 64)
	case a != 0 && a < 1e-3 || a >= 1e12:
		return strconv.FormatFloat(v, 'e', 3, 64)
	case a >= 1000:
		return strconv.FormatFloat(v, 'f', 0, 64)
	case a >= 10:
		return strconv.FormatFloat(v, 'f', 2, 64)
	}
	return strconv.FormatFloat(v, 'f', 4, 64)
}

// Exact formats a 32-bit or 64-bit float with just enough digits to parse back to the same value. As in Python, an
// exponent is used only below 1e-4 and from 1e16 on.
func Exact(v float64, bits int) string {
	if a := math.Abs(v); a >= 1 && a < 1e16 {
		return strconv.FormatFloat(v, 'f', -1, bits)
	}
	return strconv.FormatFloat(v, 'g', -1, bits)
}

// JSON is a float64 that marshals NaN and infinities as null, because JSON cannot represent them.
type JSON float64

// MarshalJSON writes the number, or null if it is NaN or infinite.
func (n JSON) MarshalJSON() ([]byte, error) {
	if math.IsNaN(float64(n)) || math.IsInf(float64(n), 0) {
		return []byte("null"), nil
	}
	return json.Marshal(float64(n))
}

// UnmarshalJSON reads what MarshalJSON wrote; null becomes NaN.
func (n *JSON) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		*n = JSON(math.NaN())
		return nil
	}
	return json.Unmarshal(text, (*float64)(n))
}

// All converts a slice of float64 values to the JSON type.
func All(values []float64) []JSON {
	all := make([]JSON, len(values))
	for i, v := range values {
		all[i] = JSON(v)
	}
	return all
}

// Roughly formats an estimated number of seconds in one unit, with about two significant digits.
func Roughly(seconds float64) string {
	value, unit := seconds, "s"
	switch {
	case seconds < 1:
		return "< 1 s"
	case seconds >= 48*3600:
		value, unit = seconds/(24*3600), "days"
	case seconds >= 100*60:
		value, unit = seconds/3600, "h"
	case seconds >= 100:
		value, unit = seconds/60, "min"
	}
	if value < 9.95 {
		return fmt.Sprintf("%.1f %s", value, unit)
	}
	return Thousands(int64(value+0.5)) + " " + unit
}

// Thousands formats 1234567 as 1,234,567.
func Thousands(n int64) string {
	digits := strconv.FormatInt(n, 10)
	sign := ""
	if n < 0 {
		sign, digits = "-", digits[1:]
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return sign + digits
}
