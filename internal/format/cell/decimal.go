package cell

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Decimal is a short number such as 12 or -0.50, packed into 64 bits so that both its value and its text can be
// recovered exactly. A valid Decimal has its highest bit set. The zero value stands for a field that is not a short
// number.
type Decimal uint64

// These constants give the bit layout of a Decimal. The lowest 50 bits hold the digits as an integer.
const (
	placesShift = 50
	formShift   = 54
	minusShift  = 62
	isDecimal   = 1 << 63
)

// ParseDecimal packs a number into a Decimal, or returns 0 if it cannot. The number may have up to 15 characters,
// counting digits and the decimal point. It must have no leading zero or plus sign, and a decimal point must have
// digits on both sides.
func ParseDecimal(field string) Decimal {
	var minus uint64
	if field != "" && field[0] == '-' {
		minus = 1
	}
	digits := field[minus:]
	if digits == "" || len(digits) > 15 || digits[0]-'0' > 9 || digits[0] == '0' && len(digits) > 1 && digits[1] != '.' {
		return 0
	}
	var n uint64
	var at int // at is the index of the decimal point, or -1 if there is none.
	var ok bool
	if len(digits) <= 8 {
		n, at, ok = eightDigits(digits)
	} else {
		n, at, ok = manyDigits(digits)
	}
	if !ok || at == len(digits)-1 {
		return 0
	}
	places := 0
	if at >= 0 {
		places = len(digits) - 1 - at
	}
	return Decimal(isDecimal | minus<<minusShift | uint64(formOf(digits, at, n))<<formShift | uint64(places)<<placesShift | n)
}

func (d Decimal) digits() uint64 { return uint64(d) & (1<<placesShift - 1) }
func (d Decimal) places() int    { return int(d >> placesShift & 15) }
func (d Decimal) form() forms    { return forms(d >> formShift) }

// Value returns the numeric value. It treats the point as a decimal point, and never as a thousands separator.
func (d Decimal) Value() float64 {
	return math.Float64frombits(math.Float64bits(float64(int64(d.digits()))/powers[d.places()]) | uint64(d)>>minusShift<<63)
}

// String returns the original text of the number.
func (d Decimal) String() string {
	n, places, minus := d.digits(), d.places(), d>>minusShift&1 != 0
	if places == 0 && !minus {
		return strconv.FormatUint(n, 10) // FormatUint does not allocate for small integers, such as class labels.
	}
	var text [16]byte
	i := len(text)
	for written := 0; n > 0 || written <= places; written++ {
		if written == places && places > 0 {
			i--
			text[i] = '.'
		}
		i--
		text[i], n = byte('0'+n%10), n/10
	}
	if minus {
		i--
		text[i] = '-'
	}
	return string(text[i:])
}

// TakeDecimal is the fast path of [Numbers.Read] for a number that has been packed into a Decimal. It reports whether
// the column accepts the number, in which case d.Value() is its value.
func (n *Numbers) TakeDecimal(d Decimal) bool { return n.take(d.form()) }

// SeeDecimal records the notation of a packed Decimal, as See does for text.
func (n *Numbers) SeeDecimal(d Decimal) {
	if d.form()&sawPointDoubt != 0 && n.doubt == "" {
		n.doubt = d.String()
	}
	n.seen |= d.form()
}

// PlainSize is the number of bytes that Plain.Append writes.
const PlainSize = 9

// Append appends the binary encoding of the number to dst. The number must not be the zero Plain.
func (p Plain) Append(dst []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(dst, math.Float64bits(p.value)), byte(p.form))
}

// DecodePlain decodes what Plain.Append wrote at the beginning of s.
func DecodePlain(s string) Plain { return Plain{math.Float64frombits(load64(s)), forms(s[8]), true} }
