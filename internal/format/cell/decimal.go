package cell

import (
	"encoding/binary"
	"math"
	"strconv"
)

// Decimal is a short number such as 12 or -0.50, packed so that both its value and its text can be
// recovered exactly. The zero value is any other field; all others have the highest bit set.
type Decimal uint64

// The bits of a Decimal, above those of its digits.
const (
	placesShift = 50
	formShift   = 54
	minusShift  = 62
	isDecimal   = 1 << 63
)

// ParseDecimal packs a field of up to 15 digits and a point, if it has no leading zero or plus sign,
// and digits on both sides of its point.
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
	var at int // of the point, or -1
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

// Value returns the number, with its point as a decimal point.
func (d Decimal) Value() float64 {
	return math.Float64frombits(math.Float64bits(float64(int64(d.digits()))/powers[d.places()]) | uint64(d)>>minusShift<<63)
}

// String returns the field.
func (d Decimal) String() string {
	n, places, minus := d.digits(), d.places(), d>>minusShift&1 != 0
	if places == 0 && !minus {
		return strconv.FormatUint(n, 10) // allocates nothing for the numbers of classes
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

// TakeDecimal is Take for a packed field, whose number is then its Value.
func (n *Numbers) TakeDecimal(d Decimal) bool { return n.take(d.form()) }

// SeeDecimal is See for a packed field.
func (n *Numbers) SeeDecimal(d Decimal) {
	if d.form()&sawPointDoubt != 0 && n.doubt == "" {
		n.doubt = d.String()
	}
	n.seen |= d.form()
}

// PlainSize is the number of bytes that Plain.Append writes.
const PlainSize = 9

// Append appends the encoding of p, which is not the zero value.
func (p Plain) Append(dst []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(dst, math.Float64bits(p.value)), byte(p.form))
}

// DecodePlain decodes what Plain.Append wrote at the beginning of s.
func DecodePlain(s string) Plain { return Plain{math.Float64frombits(load64(s)), forms(s[8]), true} }
