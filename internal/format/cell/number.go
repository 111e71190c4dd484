package cell

import (
	"errors"
	"math"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// What can be wrong with a number.
var (
	// ErrNotNumber means that a field is not a number in any notation.
	ErrNotNumber = errors.New("is not a number")
	// ErrRange means that a number is too large.
	ErrRange = errors.New("is too large")
	// ErrDoubt means that a number has two meanings, as 3.527 and 3,527: See all numbers
	// of the table, then Settle.
	ErrDoubt = errors.New("has two meanings")
	// ErrMixed means that a column has numbers with a decimal point and with a comma.
	ErrMixed = errors.New("has another decimal sign than other numbers of the column")
	// ErrUnit means that a column has numbers of two units, or only some percentages: 5
	// may then be 5 % or 500 %.
	ErrUnit = errors.New("has another unit than other numbers of the column")
)

// forms are the ways in which the numbers of a column were seen written.
type forms uint8

const (
	sawSmall      forms = 1 << iota // 812: no thousands that could be separated
	sawLarge                        // 3527: thousands are not separated by a point or comma
	sawPoint                        // 12.5: certainly a decimal point
	sawComma                        // 12,5: certainly a decimal comma
	sawPointDoubt                   // 3.527 may be 3527
	sawCommaDoubt                   // 3,527 may be 3.527
	sawBare                         // no unit, and not 0
)

// Numbers reads the numbers of one column, whatever their notation, and durations as seconds. The zero
// value expects decimal points until a number shows the contrary.
type Numbers struct {
	Rules rules.Version
	Comma bool // a comma is before the decimals, and a point may be between thousands
	Fixed bool // Comma is certain
	// Unit stands beside the numbers. Read finds %, € and the like. Quantities, such as 407 kg and 18:53,
	// are numbers only if the caller has set their unit: see Units.
	Unit string
	// Assumed is a number that could have another meaning, of which nothing tells but
	// custom: see Settle.
	Assumed string

	seen  forms
	doubt string // the first number that has two meanings, of those that See was given
}

// Read returns the number that a field without space around it holds.
func (n *Numbers) Read(field string) (float64, error) {
	if v, ok := n.Take(ParsePlain(field)); ok {
		return v, nil
	}
	return n.read(field)
}

// read reads a number of any notation.
func (n *Numbers) read(field string) (float64, error) {
	m, err := n.meanings(field)
	other := m.form&sawComma != 0 && !n.Comma || m.form&sawPoint != 0 && n.Comma
	bare := m.unit == "" && m.form&sawBare != 0
	switch {
	case err != nil:
		return 0, err
	case m.form&(sawPointDoubt|sawCommaDoubt) != 0 && !n.Fixed:
		return 0, ErrDoubt
	case other && (n.Fixed || n.seen&(sawPoint|sawComma) != 0):
		return 0, ErrMixed
	case m.unit != "" && n.Unit != "" && m.unit != n.Unit, m.unit == "%" && n.seen&sawBare != 0, n.Unit == "%" && bare:
		return 0, ErrUnit
	case other:
		n.Comma = !n.Comma
	}
	if n.seen |= m.form; m.unit != "" {
		n.Unit = m.unit
	}
	if n.Comma {
		return m.comma, nil
	}
	return m.point, nil
}

// Expect says in which unit another file has the numbers of the column.
func (n *Numbers) Expect(unit string) {
	if n.Unit = unit; unit == "" {
		n.seen |= sawBare
	}
}

// See takes note of how a field is written, if it is a number.
func (n *Numbers) See(field string) {
	p := ParsePlain(field)
	f := p.form
	if !p.ok {
		m, _ := (&Numbers{Rules: n.Rules}).meanings(field) // no number has no form
		if f = m.form; f&sawLarge != 0 && math.Abs(m.point) < 1000 && n.Rules.LocalSpellings() {
			f ^= sawLarge | sawSmall // $812 tells nothing of $1,250
		}
	}
	if f&(sawPointDoubt|sawCommaDoubt) != 0 && n.doubt == "" {
		n.doubt = strings.Clone(field)
	}
	n.seen |= f
}

// SeeQuantity is See for the number of a quantity. It reports whether the field is one.
func (n *Numbers) SeeQuantity(field string) bool {
	q, ok := quantityOf(field)
	if ok {
		n.See(q.number)
	}
	return ok && q.number != ""
}

// meanings is meaningsOf with the unit and the rules of the column.
func (n *Numbers) meanings(field string) (m meanings, err error) {
	if !n.Rules.LocalSpellings() { // the dash of 12.- is a minus sign
		if rest, ok := strings.CutSuffix(strings.ReplaceAll(field, "−", "-"), ".-"); ok && rest != "" && rest[len(rest)-1]-'0' <= 9 {
			field = rest + ".0-"
		}
	}
	if q, ok := n.quantity(field); ok {
		return q.in(n.Unit)
	}
	if m, err = meaningsOf(field); m.local && !n.Rules.LocalSpellings() || !n.Rules.DurationsInSeconds() && IsDuration(field) {
		return meanings{}, ErrNotNumber
	}
	return m, err
}

// quantity is quantityOf if the column is one of quantities.
func (n *Numbers) quantity(field string) (quantity, bool) {
	if !IsMeasure(n.Unit) || !n.Rules.DurationsInSeconds() && IsDuration(field) {
		return quantity{}, false
	}
	q, ok := quantityOf(field)
	return q, ok && (!q.local || n.Rules.LocalSpellings())
}

// InUnit reports whether a field is a quantity that the column reads.
func (n *Numbers) InUnit(field string) bool {
	q, ok := n.quantity(field)
	if ok {
		_, err := q.in(n.Unit)
		return err == nil
	}
	return false
}

// meanings are what a field means with a decimal point and with a decimal comma.
type meanings struct {
	point, comma float64
	form         forms
	unit         string
	local        bool // it takes rules.Version.LocalSpellings
}

func meaningsOf(field string) (m meanings, err error) {
	if seconds, ok := duration(field); ok {
		return meanings{point: seconds, comma: seconds, form: sawLarge}, nil
	}
	number, unit, local := withoutUnit(field)
	m.unit, m.local = unit, local
	var pointErr, commaErr error
	m.point, pointErr = parse(number, '.')
	m.comma, commaErr = parse(number, ',')
	switch {
	case errors.Is(pointErr, ErrRange) || errors.Is(commaErr, ErrRange):
		return m, ErrRange
	case pointErr != nil && commaErr != nil:
		return m, ErrNotNumber
	case commaErr != nil:
		m.form = sawPoint
	case pointErr != nil:
		m.form = sawComma
	case m.point == m.comma || math.IsNaN(m.point):
		m.form = sawLarge
	case strings.Contains(number, "."):
		m.form = sawPointDoubt
	default:
		m.form = sawCommaDoubt
	}
	if unit == "" && (m.point != 0 || m.comma != 0) {
		m.form |= sawBare
	}
	return m, nil
}

// Meanings returns what a field of the column is with a decimal point and with a decimal comma.
func (n *Numbers) Meanings(field string) (point, comma float64) {
	m, _ := n.meanings(field) // no number is 0
	return m.point, m.comma
}

// Meanings returns what a number is with a decimal point and with a decimal comma.
func Meanings(field string) (point, comma float64) {
	m, _ := meaningsOf(field) // no number is 0
	return m.point, m.comma
}

// formOf tells the form of digits with a point at a place, or without one at -1; n is
// their number without it.
func formOf(digits string, at int, n uint64) (f forms) {
	if n > 0 {
		f = sawBare
	}
	switch {
	case at < 0 && n >= 1000:
		return f | sawLarge
	case at < 0 && n > 0:
		return f | sawSmall
	case at < 0:
		return f
	case len(digits)-1-at == 3 && 0 < at && at <= 3 && digits[0] != '0':
		return f | sawPointDoubt
	}
	return f | sawPoint
}

// SeePoint notes that the numbers have a decimal point, even if all are whole.
func (n *Numbers) SeePoint() { n.seen |= sawPoint }

// Any reports whether a number was read.
func (n *Numbers) Any() bool { return n.seen != 0 }

// NoDecimals is the value of Numbers.Decimal for whole numbers.
const NoDecimals = "none"

// Decimal returns what stood before the decimals of the numbers: ".", "," or NoDecimals.
func (n *Numbers) Decimal() string {
	switch {
	case n.seen&(sawPoint|sawComma|sawPointDoubt|sawCommaDoubt) == 0:
		return NoDecimals
	case n.Comma:
		return ","
	}
	return "."
}

// Settle decides, once all numbers of a table were seen, what those of a column mean that
// have two meanings. The other numbers of the column tell, or else decimal, which is "."
// or "," if somebody said so, or else the other columns, or else expected, which is the
// Decimal of the same column in another file, or "". If nothing tells, Fixed stays false.
func (n *Numbers) Settle(decimal string, table []Numbers, expected string) {
	var all forms
	for i := range table {
		all |= table[i].seen
	}
	all &= sawPoint | sawComma
	doubt := n.seen & (sawPointDoubt | sawCommaDoubt)
	n.Fixed = true
	switch {
	case n.Certain():
		n.Comma = n.seen&sawPoint == 0
	case n.seen&sawLarge != 0 && doubt != sawPointDoubt|sawCommaDoubt:
		n.Comma = doubt == sawCommaDoubt
	case decimal != "":
		n.Comma = decimal == ","
	case all == sawPoint || all == sawComma:
		n.Comma = all == sawComma
	case expected == "." || expected == ",":
		n.Comma = expected == ","
	default:
		// 1.250 and 2.125, without 812 among them, have always had a decimal point.
		n.Comma, n.Fixed = false, expected == "" && doubt == sawPointDoubt && n.seen&sawSmall == 0
		n.Assumed = n.doubt
	}
}

// SettleOwn is Settle for a table that need not be written like the training file. The table's
// own numbers come first, then decimal, then the convention of its separator: decimal points
// between commas, decimal commas between semicolons. The training file's decimal sign, expected,
// can only confirm that a sign is a decimal sign: it never turns 2.125 into 2125.
func (n *Numbers) SettleOwn(separator rune, decimal string, table []Numbers, expected string) {
	var all forms
	for i := range table {
		all |= table[i].seen & (sawPoint | sawComma)
	}
	doubt := n.seen & (sawPointDoubt | sawCommaDoubt)
	sign := map[forms]string{sawPointDoubt: ".", sawCommaDoubt: ","}[doubt]
	switch {
	case n.Certain(), n.seen&sawLarge != 0 && sign != "", all == sawPoint, all == sawComma:
		n.Settle("", table, "")
		// Between commas 2.125 alone has a decimal point, so other rows must not make it 2125.
		if separator == ',' && n.Comma && decimal != "," && doubt != sawCommaDoubt {
			n.Fixed = decimal == "." && doubt != 0
			n.Comma = !n.Fixed
		}
	case decimal != "":
		n.Comma, n.Fixed = decimal == ",", true
	case separator == ',' && sign == ".", separator == ';' && sign == ",":
		n.Comma, n.Fixed = sign == ",", true
	case sign != "" && sign == expected && separator != ',':
		n.Comma, n.Fixed, n.Assumed = sign == ",", true, n.doubt
	}
}

// Certain reports whether a number was seen that has only one meaning and decimals.
func (n *Numbers) Certain() bool { return n.seen&(sawPoint|sawComma) != 0 }
