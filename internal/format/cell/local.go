package cell

import (
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// This file recognizes month names and currencies in many languages, using the generated tables in locales.go.

var (
	currencies = sync.OnceValue(func() map[string]bool { return setOf(localCurrencies) })
	fillers    = sync.OnceValue(func() map[string]bool { return setOf(localFillers) })
	monthNames = sync.OnceValue(indexMonths)
)

func setOf(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// indexMonths maps month names to month numbers. It also maps every prefix of three or more letters, because programs
// abbreviate in different ways. A prefix that several months share maps to 0, unless it is itself the name of a month.
func indexMonths() map[string]int {
	index, names := map[string]int{}, map[string]int{}
	for i, all := range localMonths {
		for name := range strings.FieldsSeq(all) {
			names[name] = i + 1
			for letters := []rune(name); len(letters) >= 3; letters = letters[:len(letters)-1] {
				month, known := index[string(letters)]
				index[string(letters)] = i + 1
				if known && month != i+1 {
					index[string(letters)] = 0
				}
			}
		}
	}
	for name, month := range names {
		index[name] = month
	}
	return index
}

func localMonthOf(word string) int { return monthNames()[unicode15.ToLower(word)] }

// withoutLocalFillers removes weekdays and filler words such as "de" from a date that has a month name. Some words are
// both: "mar" is March, but also Tuesday in Spanish. Such a word counts as the month only if no later word is a month.
func withoutLocalFillers(pieces []piece) []piece {
	month := -1
	for i, p := range pieces {
		if localMonthOf(p.text) > 0 && (month < 0 || fillers()[unicode15.ToLower(pieces[month].text)]) {
			month = i
		}
	}
	if month < 0 {
		return pieces
	}
	name := pieces[month]
	return slices.DeleteFunc(pieces, func(p piece) bool {
		word := unicode15.ToLower(p.text)
		return p != name && fillers()[word] && !isOneOf(word, "am pm t z")
	})
}

// moneyOf parses an amount whose currency is written in letters before or after the number, such as "Rp 12.000" or
// "(12,50) zł". It rejects codes such as R12, K21.0 and PEN-12.
func moneyOf(field string) (q quantity, ok bool) {
	inUnit := func(r rune) bool { return unicode15.IsLetter(r) || r == '/' }
	if len(field) > 32 || !strings.ContainsFunc(field, unicode15.IsLetter) {
		return q, false
	}
	field, _ = withoutNoCents(strings.ReplaceAll(field, "−", "-"))
	s, sign := cutSign(field)
	rest := strings.TrimLeftFunc(s, inUnit)
	q.unit = s[:len(s)-len(rest)]
	if q.unit == "" {
		s = strings.TrimSuffix(s, ".")
		rest = strings.TrimRightFunc(s, inUnit)
		q.unit = s[len(rest):]
	} else if next, _ := utf8.DecodeRuneInString(rest); rest != "" && !unicode.IsSpace(next) &&
		(len(q.unit) == 1 || q.unit == unicode15.ToUpper(q.unit) && !strings.ContainsAny(rest, ".,")) {
		return q, false
	}
	if !currencies()[q.unit] || !IsMeasure(q.unit) {
		return q, false
	}
	q.number, _ = signed(sign, strings.TrimSpace(strings.TrimPrefix(rest, ".")), field)
	m, err := meaningsOf(q.number)
	q.local = true
	q.code = strings.HasPrefix(field, q.unit) && q.unit == unicode15.ToUpper(q.unit) && q.unit != unicode15.ToLower(q.unit) && strings.Trim(q.number, "0123456789") == ""
	return q, err == nil && m.unit == ""
}
