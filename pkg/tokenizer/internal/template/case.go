package template

import (
	"strings"

	"github.com/ardanlabs/jinja"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// caseMapping returns the filter or the method (str.NAME) that changes the case of a text, or nil. Each does
// what the library's does, which is not always what Python does, but by Unicode 15.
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

// capitalizeWords returns a function that maps the first rune of each word to upper case, and its other runes by rest.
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

// toCase takes a string and the name of a caseMapping, and applies that.
func toCase(args []jinja.Value, _ keywords) (jinja.Value, error) {
	return jinja.NewString(caseMapping(args[1].AsString())(args[0].AsString())), nil
}

// hasCase takes a value and "upper" or "lower". It is the test of that name.
func hasCase(args []jinja.Value, _ keywords) (jinja.Value, error) {
	value, mapping := args[0], caseMapping(args[1].AsString())
	return jinja.NewBool(value.IsString() && mapping(value.AsString()) == value.AsString()), nil
}
