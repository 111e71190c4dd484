package cell

import (
	"math"
	"math/bits"
	"strconv"
	"strings"
)

// Plain is a number in the notation that programs write, such as 12, -0.5 or 1.5e-07. It is parsed without knowing its
// column. The zero value stands for a field in any other notation.
type Plain struct {
	value float64
	form  forms
	ok    bool
}

// ParsePlain parses a field as a plain number, which can then be passed to Numbers.Take. It returns the zero Plain for
// any other field.
func ParsePlain(field string) Plain {
	if field == "" || field[0] > '9' {
		return Plain{}
	}
	if v, form, ok := plain(field); ok {
		return Plain{v, form, true}
	}
	return parseLong(field)
}

// parseLong parses a number that has a decimal point, and either an exponent or too many digits for the fast path.
func parseLong(field string) Plain {
	long := len(field) > 16
	for i := range len(field) {
		switch c := field[i]; {
		case c == 'e' || c == 'E':
			long = true
		case c-'0' > 9 && c != '.' && c != '-' && c != '+', c == '-' && i > 0 && field[i-1]|0x20 != 'e':
			return Plain{}
		}
	}
	if !long || strings.IndexByte(field, '.') < 0 {
		return Plain{}
	}
	v, err := strconv.ParseFloat(field, 64)
	if v == 0 {
		return Plain{v, sawPoint, err == nil}
	}
	return Plain{v, sawPoint | sawBare, err == nil}
}

// Take is the fast path of Read, for a field that ParsePlain has already parsed. If it returns false, the caller must
// fall back to Read.
func (n *Numbers) Take(p Plain) (float64, bool) {
	if !p.ok || !n.take(p.form) {
		return 0, false
	}
	return p.value, true
}

// take records the notation of a plain number, and reports whether the number can be used as it is. It cannot if the
// column has a unit, or if the number's point might separate thousands in this column.
func (n *Numbers) take(form forms) bool {
	if n.Comma && form&(sawPoint|sawPointDoubt) != 0 || !n.Fixed && form&sawPointDoubt != 0 || n.Unit != "" {
		return false
	}
	n.seen |= form
	return true
}

// plain quickly parses a short number that consists of digits, an optional minus sign and an optional decimal point.
// The result is the same as strconv.ParseFloat's: with so few digits, dividing by a power of ten is correctly rounded.
func plain(s string) (v float64, f forms, ok bool) {
	var minus uint64
	if s != "" && s[0] == '-' {
		minus = 1
	}
	digits := s[minus:]
	var n uint64
	var at int // at is the index of the decimal point, or -1 if there is none.
	switch {
	case digits == "" || len(digits) > 16 || digits == ".":
	case len(digits) <= 8:
		n, at, ok = eightDigits(digits)
	default:
		n, at, ok = manyDigits(digits)
	}
	if !ok {
		return 0, 0, false
	}
	v = float64(int64(n))
	if at >= 0 {
		v /= powers[len(digits)-1-at]
	}
	return math.Float64frombits(math.Float64bits(v) | minus<<63), formOf(digits, at, n), true
}

func load32(s string) uint64 {
	_ = s[3]
	return uint64(uint32(s[0]) | uint32(s[1])<<8 | uint32(s[2])<<16 | uint32(s[3])<<24)
}

func load64(s string) uint64 {
	_ = s[7]
	return uint64(s[0]) | uint64(s[1])<<8 | uint64(s[2])<<16 | uint64(s[3])<<24 | uint64(s[4])<<32 | uint64(s[5])<<40 | uint64(s[6])<<48 | uint64(s[7])<<56
}

// These masks repeat one byte across a 64-bit word, to process eight characters at once.
const (
	ones     = 0x0101010101010101
	highBits = 0x80 * ones
)

// eightDigits is a faster version of manyDigits for 1 to 8 characters. It processes them together in one 64-bit word,
// without a branch per character.
func eightDigits(s string) (n uint64, at int, ok bool) {
	size := uint(len(s))
	var w uint64
	if size >= 4 {
		w = load32(s) | load32(s[size-4:])<<(8*(size-4)&63)
	} else {
		w = uint64(s[0]) | uint64(s[size/2])<<(8*(size/2)) | uint64(s[size-1])<<(8*(size-1)&63)
	}
	// Convert the characters to digit values, and shift the last digit into the top byte.
	w = (w ^ '0'*ones) << (8 * (8 - size) & 63)
	at = -1
	// At most one character may be something other than a digit. It must be the point, which is then removed.
	if others := (w + 0x76*ones | w) & highBits; others != 0 {
		shift := uint(bits.TrailingZeros64(others)) & 56
		if others&(others-1) != 0 || byte(w>>shift) != '.'^'0' {
			return 0, 0, false
		}
		before := uint64(1)<<shift - 1
		w, at = w&before<<8|w&(^before<<8), int(shift/8+size-8)
	}
	// Combine the digits into groups of two, four and finally eight.
	w = (10*w + w>>8) & 0x00ff00ff00ff00ff
	w = (100*w + w>>16) & 0x0000ffff0000ffff
	return (10000*w + w>>32) & 0xffffffff, at, true
}

// manyDigits returns the digits of a number as an integer, ignoring the decimal point. It also returns the index of the
// point, or -1 if there is none. ok is false if there are other characters, or if a float64 cannot hold the integer
// exactly.
func manyDigits(s string) (n uint64, at int, ok bool) {
	at = -1
	for i := range len(s) {
		switch c := s[i] - '0'; {
		case c <= 9:
			n = 10*n + uint64(c)
		case s[i] == '.' && at < 0:
			at = i
		default:
			return 0, 0, false
		}
	}
	return n, at, n <= 1<<53
}

// powers holds the powers of ten by which short decimal numbers are divided. Each is exact in float64.
var powers = [...]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16}
