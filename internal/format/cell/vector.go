package cell

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// AppendVector parses a JSON or Python list of numbers, and appends the numbers to dst. A null becomes NaN. ok is false
// for an empty list and for any other field.
func AppendVector(dst []float64, field string) (_ []float64, ok bool) {
	if !bracketed(field) {
		return dst, false
	}
	for item := range strings.SplitSeq(field[1:len(field)-1], ",") {
		item = strings.TrimSpace(item)
		if item == "null" || item == "None" {
			item = "NaN"
		}
		v, err := strconv.ParseFloat(item, 64)
		if err != nil || math.Abs(v) > math.MaxFloat32 {
			return dst, false
		}
		dst = append(dst, v)
	}
	return dst, true
}

// IsEmptyList reports whether a field is the empty list, []. In a column of vectors, that is a missing value.
func IsEmptyList(field string) bool {
	return bracketed(field) && strings.TrimSpace(field[1:len(field)-1]) == ""
}

// Vectors tests the guess that lists of numbers are vectors, and not sets of tags.
type Vectors struct {
	// Length is the length that all lists so far have in common. It becomes negative once a field is not a list of
	// numbers of that length.
	Length int
	// Fractions is true if some number is not an integer.
	Fractions bool
	// Empty counts the empty lists. They do not affect Length.
	Empty int64

	repeats bool // repeats is true if some list contains the same number twice, which a set of tags would not.
	scratch []float64
}

// See examines one field of the column. The caller must skip missing values.
func (v *Vectors) See(field string) {
	if IsEmptyList(field) {
		v.Empty++
		return
	}
	if v.Length < 0 {
		return
	}
	numbers, ok := AppendVector(v.scratch[:0], field)
	v.scratch = numbers
	if !ok || v.Length != 0 && v.Length != len(numbers) {
		v.Length = -1
		return
	}
	v.Length = len(numbers)
	v.Fractions = v.Fractions || slices.ContainsFunc(numbers, func(x float64) bool { return math.Abs(x-math.Trunc(x)) > 0 })
	if !v.Fractions && !v.repeats {
		slices.Sort(numbers)
		v.repeats = len(slices.Compact(numbers)) < v.Length
	}
}

// Check decides whether the column's lists are vectors or sets of tags. Call it only if all lists have the same length,
// so that Length is positive.
//
// A set of tags has neither fractions nor repeated numbers, so either one marks the lists as vectors. Lists of distinct
// integers are read as tags if each has only one integer, or if some lists are empty.
func (v *Vectors) Check() Verdict {
	switch {
	case v.Fractions || v.repeats:
		return Verdict{}
	case v.Length == 1 || v.Empty > 0:
		return Verdict{true, "its lists of integers are read as tags", "they are measurements"}
	}
	return Verdict{false, "its lists of integers are read as vectors", "they are sets of tags"}
}
