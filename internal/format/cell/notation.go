package cell

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// codes are units of money, besides the signs that Unicode counts as such.
var codes = []string{"EUR", "USD", "GBP", "CHF", "JPY", "CNY", "INR", "SEK", "NOK", "DKK", "PLN", "CZK", "BRL", "CAD", "AUD"}

// withoutUnit returns a number without the unit beside it, in ASCII, with "-" before it if it is
// negative. The sign may stand outside or inside the unit. local is as in meanings.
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
		if whole := s[len(before) : len(s)-len(after)]; whole != unit && unit != "%" && len(whole) <= size+3 { // R$, CN¥, $US
			unit, local = whole, true
		}
	}
	if unit == "" {
		return sign + s, "", local
	}
	s = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, unit), unit))
	if unit == "%" && strings.Trim(s, dashes) == "" { // a percentage that is not known
		return "", unit, local
	}
	number, inside := signed(sign, s, field)
	return number, unit, local || inside
}

func isCurrencySign(r rune) bool { return unicode.Is(unicode15.Sc, r) }

const dashes = "-–—"

// cutSign returns a number without its sign, and "-" if it is negative: accountants also write (5) and 5-.
func cutSign(s string) (rest, sign string) {
	if rest, ok := strings.CutPrefix(s, "-"); ok {
		return strings.TrimSpace(rest), "-"
	}
	if n := len(s) - 1; n > 1 && (s[n] == '-' || s[0] == '(' && s[n] == ')') && !strings.ContainsAny(s[1:n], "-+()") && s[0] != '+' {
		return strings.TrimSpace(strings.TrimPrefix(s[:n], "(")), "-"
	}
	return s, ""
}

// signed returns the number that is left of a field without its currency and a sign outside of that. inside
// reports the forms of a spreadsheet's Accounting format: $(12.50), and a dash for 0.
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

// withoutNoCents removes the dash by which a price such as 12.- or 12,– says that it has no cents.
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

// betweenThousands are the characters that separate thousands, besides point and comma.
const betweenThousands = "'’ \u00a0\u2009\u202f"

// parse reads a number with this character before its decimals. Thousands may be
// separated by the other one, by spaces or by apostrophes.
func parse(s string, decimal byte) (float64, error) {
	whole, decimals, broken := strings.Cut(s, string(decimal))
	if i := strings.IndexAny(whole, ".,"+betweenThousands); i >= 0 {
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
		return 0, ErrNotNumber // Go reads 2024_01 as 202401, tables do not
	case errors.Is(err, strconv.ErrRange):
		return 0, ErrRange
	case err != nil:
		return 0, ErrNotNumber
	}
	return v, nil
}

// grouped reports whether digits are separated as thousands are: 1 234 567, or as in
// India 12,34,567.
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
