package cell

import (
	"errors"
	"math"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
)

// These errors are returned when a number cannot be parsed.
var (
	// ErrNotNumber means that a field is not a number in any notation.
	ErrNotNumber = errors.New("is not a number")
	// ErrRange means that a number is too large.
	ErrRange = errors.New("is too large")
	// ErrDoubt means that a number is ambiguous, because its point or comma could separate either decimals or
	// thousands, as in 3.527. The caller should pass all numbers of the table to Numbers.See, and then call
	// Numbers.Settle.
	ErrDoubt = errors.New("is ambiguous, because its separator may mark decimals or thousands")
	// ErrMixed means that a column has both numbers with a decimal point and numbers with a decimal comma.
	ErrMixed = errors.New("has a different decimal separator than other numbers in the column")
	// ErrUnit means that a column mixes two units, or mixes percentages with plain numbers. In the second case, a plain
	// 5 could mean 5 % or 500 %.
	ErrUnit = errors.New("has a different unit than other numbers in the column")
)

// forms is a bit set of the number notations that have been seen in a column.
type forms uint8

const (
	sawSmall      forms = 1 << iota // sawSmall marks an integer such as 812, which is too small for a thousands separator.
	sawLarge                        // sawLarge marks an integer such as 3527, which shows that no point or comma separates thousands.
	sawPoint                        // sawPoint marks a number such as 12.5, which certainly has a decimal point.
	sawComma                        // sawComma marks a number such as 12,5, which certainly has a decimal comma.
	sawPointDoubt                   // sawPointDoubt marks a number such as 3.527, which could also mean 3527.
	sawCommaDoubt                   // sawCommaDoubt marks a number such as 3,527, which could mean 3527 or 3.527.
	sawBare                         // sawBare marks a nonzero number without a unit.
)

// Numbers parses the numbers of one column in any notation, and parses durations as seconds. The zero value assumes
// decimal points until it meets a number with a decimal comma.
type Numbers struct {
	Rules rules.Version
	Comma bool // Comma is true if the decimal separator is a comma. A point may then separate thousands.
	Fixed bool // Fixed is true once the decimal separator has been decided.
	// Unit is the unit that is written beside the column's numbers. Read detects percent and currency signs by itself.
	// Values such as 407 kg and 18:53 are accepted only if the caller has set Unit, which the type Units can detect.
	Unit string
	// Assumed is an example of an ambiguous number, such as 1.250, for use in messages. Settle sets it if the table has
	// no evidence for either decimal separator, so that only convention can decide.
	Assumed string

	seen  forms
	doubt string // doubt is the first ambiguous number that was passed to See.
}

// Read parses a field as a number. The field must have no surrounding white space.
func (n *Numbers) Read(field string) (float64, error) {
	if v, ok := n.Take(ParsePlain(field)); ok {
		return v, nil
	}
	return n.read(field)
}

// read is the slow path of Read, which handles every notation.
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
	n.seen |= m.form
	if m.unit != "" {
		n.Unit = m.unit
	}
	if n.Comma {
		return m.comma, nil
	}
	return m.point, nil
}

// Expect sets the unit that the same column has in another file, so that Read rejects conflicting units.
func (n *Numbers) Expect(unit string) {
	n.Unit = unit
	if unit == "" {
		n.seen |= sawBare
	}
}

// See records the notation of a field, as evidence for the column's decimal separator. It ignores fields that are not
// numbers.
func (n *Numbers) See(field string) {
	p := ParsePlain(field)
	f := p.form
	if !p.ok {
		// Ignore the error: a field that is not a number has no notation to record.
		m, _ := (&Numbers{Rules: n.Rules}).meanings(field)
		f = m.form
		if f&sawLarge != 0 && math.Abs(m.point) < 1000 && n.Rules.LocalSpellings() {
			// The size of an amount such as $812 does not show whether the comma in $1,250 separates thousands or
			// decimals.
			f ^= sawLarge | sawSmall
		}
	}
	if f&(sawPointDoubt|sawCommaDoubt) != 0 && n.doubt == "" {
		n.doubt = strings.Clone(field)
	}
	n.seen |= f
}

// SeeQuantity is like See, for a value with a unit such as 407 kg. It reports whether the field is a single number with
// a unit.
func (n *Numbers) SeeQuantity(field string) bool {
	q, ok := quantityOf(field)
	if ok {
		n.See(q.number)
	}
	return ok && q.number != ""
}

// meanings parses a field with both decimal separators, taking into account the column's unit and its version of the
// parsing rules.
func (n *Numbers) meanings(field string) (m meanings, err error) {
	// Jobs that were created before regional spellings were supported (LocalSpellings) read the dash in "12.-" as a
	// trailing minus sign.
	if !n.Rules.LocalSpellings() {
		if rest, ok := strings.CutSuffix(strings.ReplaceAll(field, "−", "-"), ".-"); ok && rest != "" && rest[len(rest)-1]-'0' <= 9 {
			field = rest + ".0-"
		}
	}
	if q, ok := n.quantity(field); ok {
		return q.in(n.Unit)
	}
	m, err = meaningsOf(field)
	if m.local && !n.Rules.LocalSpellings() || !n.Rules.DurationsInSeconds() && IsDuration(field) {
		return meanings{}, ErrNotNumber
	}
	return m, err
}

// quantity parses a value such as 407 kg or 18:53. It fails unless the column's unit is a unit of measurement, such as
// kg or a time.
func (n *Numbers) quantity(field string) (quantity, bool) {
	if !IsMeasure(n.Unit) || !n.Rules.DurationsInSeconds() && IsDuration(field) {
		return quantity{}, false
	}
	q, ok := quantityOf(field)
	return q, ok && (!q.local || n.Rules.LocalSpellings())
}

// InUnit reports whether a field is a value such as 407 kg whose unit is the column's unit, or can be converted to it.
func (n *Numbers) InUnit(field string) bool {
	q, ok := n.quantity(field)
	if ok {
		_, err := q.in(n.Unit)
		return err == nil
	}
	return false
}

// meanings holds the two possible values of a field: one for a decimal point and one for a decimal comma.
type meanings struct {
	point, comma float64
	form         forms
	unit         string
	// local is true for a regional spelling such as "12.-". Such a spelling is accepted only if the job's version of
	// the parsing rules enables LocalSpellings.
	local bool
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

// Meanings returns the two possible values of a field in this column: one for a decimal point and one for a decimal
// comma.
func (n *Numbers) Meanings(field string) (point, comma float64) {
	m, _ := n.meanings(field) // Ignore the error: a field that is not a number gives 0.
	return m.point, m.comma
}

// Meanings returns the two possible values of a number: one for a decimal point and one for a decimal comma.
func Meanings(field string) (point, comma float64) {
	m, _ := meaningsOf(field) // Ignore the error: a field that is not a number gives 0.
	return m.point, m.comma
}

// formOf classifies the notation of an unsigned number. at is the index of its point, or -1 if it has none. n is the
// integer that its digits form without the point.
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

// SeePoint records that the column uses a decimal point, even if all of its numbers are integers.
func (n *Numbers) SeePoint() { n.seen |= sawPoint }

// Any reports whether at least one number has been read.
func (n *Numbers) Any() bool { return n.seen != 0 }

// NoDecimals is the result of Numbers.Decimal for a column of integers.
const NoDecimals = "none"

// Decimal returns the column's decimal separator: ".", "," or NoDecimals.
func (n *Numbers) Decimal() string {
	switch {
	case n.seen&(sawPoint|sawComma|sawPointDoubt|sawCommaDoubt) == 0:
		return NoDecimals
	case n.Comma:
		return ","
	}
	return "."
}

// Settle decides whether the column uses a decimal point or a decimal comma, which resolves ambiguous numbers such as
// 3.527. Call it after all numbers of the table have been seen. It uses the first of these sources that gives an
// answer:
//
//   - the column's own unambiguous numbers;
//   - the user's setting, decimal, which is ".", "," or "";
//   - the table's other columns;
//   - the separator of the same column in another file, expected, which may be "".
//
// If none gives an answer, Fixed stays false, unless the numbers conventionally have a decimal point.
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
	// An integer such as 3527 shows that the column does not group thousands, so the separator in 3.527 marks decimals.
	case n.seen&sawLarge != 0 && doubt != sawPointDoubt|sawCommaDoubt:
		n.Comma = doubt == sawCommaDoubt
	case decimal != "":
		n.Comma = decimal == ","
	case all == sawPoint || all == sawComma:
		n.Comma = all == sawComma
	case expected == "." || expected == ",":
		n.Comma = expected == ","
	default:
		// If a column has only numbers such as 1.250 and 2.125, and no small integer such as 812, assume a decimal
		// point. Earlier releases read it that way too.
		n.Comma, n.Fixed = false, expected == "" && doubt == sawPointDoubt && n.seen&sawSmall == 0
		n.Assumed = n.doubt
	}
}

// SettleOwn chooses between a decimal point and a decimal comma as Settle does, but for a table whose notation may
// differ from the training file's. The table's own numbers have priority, followed by the user's setting (the argument
// decimal). Next comes the convention for the field separator: comma-separated files use decimal points, and
// semicolon-separated files use decimal commas.
//
// The last argument is the training file's decimal separator. It can only confirm that a point or comma separates
// decimals, and never turns 2.125 into 2125.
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
		// In a comma-separated file, 2.125 by itself is read with a decimal point. Other rows must not turn it into
		// 2125.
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

// Certain reports whether the column has a number with an unambiguous decimal separator, such as 12.5.
func (n *Numbers) Certain() bool { return n.seen&(sawPoint|sawComma) != 0 }
