package template

import (
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// caseMapping returns the case conversion for a Jinja filter such as "upper", or for a string method such as
// "str.upper". It returns nil for other names. The conversions use the tables of Unicode 15. Otherwise they behave like
// the Jinja library's own, which sometimes differ from Python's.
func caseMapping(name string) func(string) string {
	keep := func(r rune) rune { return r }
	always := func(rune) bool { return true }

	switch name {
	case "lower", "str.lower":
		return unicode15.ToLower
	case "upper", "str.upper":
		return unicode15.ToUpper
	case "title":
		return capitalizeWords(func(r rune) bool { return unicode15.IsLetter(r) || unicode15.IsDigit(r) }, unicode15.LowerRune)
	case "str.title":
		return capitalizeWords(func(r rune) bool { return !strings.ContainsRune(" \t\n", r) }, keep)
	case "capitalize":
		return capitalizeWords(always, unicode15.LowerRune)
	case "str.capitalize":
		return capitalizeWords(always, keep)
	}
	return nil
}

// capitalizeWords returns a function that converts the first rune of each word to uppercase. The first argument defines
// which runes belong to a word, and the second converts the other runes of each word.
func capitalizeWords(inWord func(rune) bool, rest func(rune) rune) func(string) string {
	return func(s string) string {
		runes, begun := []rune(s), false
		for i, r := range runes {
			switch {
			case !inWord(r):
				begun = false
			case begun:
				runes[i] = rest(r)
			default:
				runes[i], begun = unicode15.UpperRune(r), true
			}
		}
		return string(runes)
	}
}

// toCase implements __guard_toCase. Its arguments are a string and the name of a case conversion (see caseMapping), and
// it returns the converted string.
func toCase(args []jinja.Value, _ keywords) (jinja.Value, error) {
	return jinja.NewString(caseMapping(args[1].AsString())(args[0].AsString())), nil
}

// hasCase implements the Jinja tests "is upper" and "is lower". Its arguments are the value to test and the name of the
// test.
func hasCase(args []jinja.Value, _ keywords) (jinja.Value, error) {
	value, mapping := args[0], caseMapping(args[1].AsString())
	return jinja.NewBool(value.IsString() && mapping(value.AsString()) == value.AsString()), nil
}
