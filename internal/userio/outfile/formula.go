package outfile

import (
	"strings"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// IsFormula reports whether a spreadsheet would evaluate a CSV cell as a formula instead of displaying it. A signed
// number, in any locale's notation, is not a formula, and neither is a lone sign, or a telephone number such as
// "+49 170 1234".
func IsFormula(cell string) bool {
	cell = strings.TrimSpace(cell)
	first, size := utf8.DecodeRuneInString(cell)
	rest := cell[size:]
	switch first {
	case '=', '@', '＝', '＠', '＋', '－':
		return rest != ""
	case '+', '-':
		mantissa, exponent, _ := strings.Cut(unicode15.ToLower(strings.TrimRight(rest, " %")), "e")
		digits := func(s, others string) bool { return strings.Trim(s, "0123456789"+others) == "" }
		isNumber := strings.ContainsAny(mantissa, "0123456789") && digits(mantissa, ".,") && digits(strings.TrimLeft(exponent, "+-"), "")
		isTelephone := first == '+' && digits(rest, " ")
		return rest != "" && rest != "Inf" && !isNumber && !isTelephone
	}
	return false
}
