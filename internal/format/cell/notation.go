package cell

import (
	"errors"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// codes are units of money, besides the signs that Unicode counts as such.
var codes = []string{"EUR", "USD", "GBP", "CHF", "JPY", "CNY", "INR", "SEK", "NOK", "DKK", "PLN", "CZK", "BRL", "CAD", "AUD"}

// withoutUnit returns a number without the unit beside it, in ASCII, with "-" before it if
// it is negative: accountants also write (5) and 5-.
func withoutUnit(field string) (number, unit string) {
	s := width.Narrow.String(strings.ReplaceAll(field, "−", "-"))
	sign := ""
	if rest, ok := strings.CutPrefix(s, "-"); ok {
		sign, s = "-", strings.TrimSpace(rest)
	} else if n := len(s) - 1; n > 1 && (s[n] == '-' || s[0] == '(' && s[n] == ')') && !strings.ContainsAny(s[1:n], "-+()") && s[0] != '+' {
		sign, s = "-", strings.TrimSpace(strings.TrimPrefix(s[:n], "("))
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return r == '%' || unicode.Is(unicode.Sc, r) }); i >= 0 {
		_, size := utf8.DecodeRuneInString(s[i:])
		unit = s[i : i+size]
	}
	for _, code := range codes {
		if strings.HasPrefix(s, code) || strings.HasSuffix(s, code) {
			unit = code
		}
	}
	if unit != "" {
		s = strings.TrimSpace(strings.TrimSuffix(strings.TrimPrefix(s, unit), unit))
	}
	return sign + s, unit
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
