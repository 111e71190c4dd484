package cell

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// codes lists the currency codes that are accepted beside a number, in addition to Unicode's currency signs.
var codes = []string{"EUR", "USD", "GBP", "CHF", "JPY", "CNY", "INR", "SEK", "NOK", "DKK", "PLN", "CZK", "BRL", "CAD", "AUD"}

// withoutUnit splits a field into its number and its currency or percent sign. The number is returned in ASCII, with a
// leading "-" if it is negative. In the field, the minus sign may come before or after the unit.
//
// The last result is true for a regional spelling such as R$ or "12.-". Such a spelling is accepted only if the job's
// version of the parsing rules enables LocalSpellings.
func withoutUnit(field string) (number, unit string, local bool) {
	field, local = withoutNoCents(unicode15.Narrow(strings.ReplaceAll(field, "−", "-")))
	s, sign := cutSign(field)
	for _, code := range codes {
		if strings.HasPrefix(s, code) || strings.HasSuffix(s, code) {
			unit = code
		}
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return r == '%' || isCurrencySign(r) }); i >= 0 {
		_, size := utf8.DecodeRuneInString(s[i:])
		before, after := strings.TrimRightFunc(s[:i], unicode15.IsUpper), strings.TrimLeftFunc(s[i+size:], unicode15.IsUpper)
		unit = s[i : i+size]
		// The currency sign has capital letters attached, as in R$, CN¥ or $US.
		if whole := s[len(before) : len(s)-len(after)]; whole != unit && unit != "%" && len(whole) <= size+3 {
			unit, local = whole, true
		}
	}
	if unit == "" {
		return sign + s, "", local
	}
	s = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, unit), unit))
	if unit == "%" && strings.Trim(s, dashes) == "" { // A percent sign with only a dash is an unknown percentage, and not 0.
		return "", unit, local
	}
	number, inside := signed(sign, s, field)
	return number, unit, local || inside
}

func isCurrencySign(r rune) bool { return unicode.Is(unicode15.Sc, r) }

const dashes = "-–—"

// cutSign removes the minus sign from a number, and returns "-" as the sign if there was one. It also accepts the
// accounting notations (5) and 5-.
func cutSign(s string) (rest, sign string) {
	if rest, ok := strings.CutPrefix(s, "-"); ok {
		return strings.TrimSpace(rest), "-"
	}
	if n := len(s) - 1; n > 1 && (s[n] == '-' || s[0] == '(' && s[n] == ')') && !strings.ContainsAny(s[1:n], "-+()") && s[0] != '+' {
		return strings.TrimSpace(strings.TrimPrefix(s[:n], "(")), "-"
	}
	return s, ""
}

// signed finishes parsing the sign of an amount of money, and returns the number with a leading "-" if it is negative.
// The argument s is the field without its currency. The first argument is the minus sign that stood outside the
// currency, if any.
//
// The second result is true if the negative notation stood inside the currency, as in $(12.50), or if a dash stands for
// 0. A spreadsheet's Accounting format writes both forms.
func signed(sign, s, field string) (number string, inside bool) {
	if strings.Trim(s, dashes) == "" && strings.ContainsAny(field, dashes) {
		return "0", true
	}
	if sign != "" {
		return sign + s, false
	}
	rest, sign := cutSign(s)
	return sign + rest, sign+rest != s
}

// withoutNoCents removes the suffix that marks a price without cents, as in "12.-" or "12,–". It reports whether there
// was such a suffix.
func withoutNoCents(field string) (string, bool) {
	i := strings.LastIndexAny(field, ".,")
	if i < 1 || field[i-1]-'0' > 9 {
		return field, false
	}
	if rest := strings.TrimLeft(field[i+1:], dashes); len(rest) < len(field)-i-1 && !strings.ContainsAny(rest, "0123456789") {
		return field[:i] + rest, true
	}
	return field, false
}

// thousandsSeparators lists the characters that may group digits, besides the point and the comma.
const thousandsSeparators = "'’ \u00a0\u2009\u202f"

// parse parses a number with the given decimal separator, which is a point or a comma. Thousands may be separated by
// the other of these two characters, by spaces or by apostrophes.
func parse(s string, decimal byte) (float64, error) {
	whole, decimals, broken := strings.Cut(s, string(decimal))
	if i := strings.IndexAny(whole, ".,"+thousandsSeparators); i >= 0 {
		separator, _ := utf8.DecodeRuneInString(whole[i:])
		digits := strings.TrimLeft(whole, "+-")
		groups := strings.Split(digits, string(separator))
		if !grouped(groups) {
			return 0, ErrNotNumber
		}
		whole = whole[:len(whole)-len(digits)] + strings.Join(groups, "")
	}
	if broken {
		whole += "." + decimals
	}
	v, err := strconv.ParseFloat(whole, 64)
	switch {
	case strings.Contains(s, "_") || decimal == ',' && strings.HasSuffix(s, ","):
		return 0, ErrNotNumber // ParseFloat would read 2024_01 as 202401, but in a table that is not a number.
	case errors.Is(err, strconv.ErrRange):
		return 0, ErrRange
	case err != nil:
		return 0, ErrNotNumber
	}
	return v, nil
}

// grouped reports whether the groups of digits form a valid thousands grouping: either 1 234 567, or 12,34,567 as in
// India.
func grouped(groups []string) bool {
	last := len(groups) - 1
	if last < 1 || len(groups[last]) != 3 || groups[0] == "" || groups[0][0] == '0' {
		return false
	}
	size := 3
	if last > 1 {
		size = len(groups[1])
	}
	for i, g := range groups {
		if strings.Trim(g, "0123456789") != "" || i == 0 && len(g) > size || 0 < i && i < last && len(g) != size {
			return false
		}
	}
	return size == 2 || size == 3
}
