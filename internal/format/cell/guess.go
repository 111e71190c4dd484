package cell

import (
	"math/bits"
	"strings"
	"time"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// This file tests guesses about a column. A guess is an interpretation that fits each single field, but that only the
// whole column can make plausible. The types Parts and Vectors test their guesses in the same way.

// Verdict is the result of testing a guessed interpretation against a whole column. The zero value confirms the guess.
type Verdict struct {
	Rejected bool
	// Doubt and Unless are parts of a warning about a column that remains ambiguous. Doubt describes how the column is
	// read, and Unless describes the case in which that is wrong. Both are empty if the column is unambiguous.
	Doubt, Unless string
}

// Warning returns a message that describes how an ambiguous column is read, and which setting selects the other
// interpretation. It returns "" if the column is unambiguous.
func (v Verdict) Warning(setting string) string {
	if v.Doubt == "" {
		return ""
	}
	return v.Doubt + "; use " + setting + " if " + v.Unless
}

// Amounts tests the guess that letters before numbers are a currency, as in Rp 12.000, and not part of a code, as in Br01.
type Amounts struct {
	padded bool // padded is true if some number has a leading zero, which suggests a code.
	// marked is true if some field does not look like an identifying code such as Br01. A code consists of letters and
	// then a number with at most one decimal place.
	marked bool
}

// See examines one field of the column. The field must be a number with a unit.
func (a *Amounts) See(field string) {
	number := strings.TrimLeftFunc(field, func(r rune) bool { return unicode15.IsLetter(r) || unicode.IsSpace(r) || r == '/' })
	if len(number) == len(field) {
		a.marked = true
		return
	}
	number = strings.TrimLeft(number, ". ")
	rest := strings.TrimLeft(number, digits)
	a.padded = a.padded || len(number)-len(rest) > 1 && number[0] == '0' && strings.Trim(rest, digits+".,") == ""
	a.marked = a.marked || rest != "" && (len(rest) != 2 || rest[0] != '.' || rest[1]-'0' > 9)
}

const digits = "0123456789"

// Check decides whether the column holds amounts of money or codes. A number with a leading zero marks the column as
// codes. Otherwise two decimals, grouping or a sign mark it as money, even if its values repeat.
//
// If the spelling of the fields is inconclusive, the caller's hints decide. likeAmounts selects amounts without a
// warning, and likeCodes selects codes with a warning. Without a hint, the result is amounts with a warning.
func (a *Amounts) Check(unit string, likeAmounts, likeCodes bool) Verdict {
	switch {
	case a.padded || a.marked || likeAmounts:
		return Verdict{Rejected: a.padded}
	case likeCodes:
		return Verdict{true, "its values are read as codes that begin with " + unit, "they are amounts in that currency"}
	}
	return Verdict{false, "its values are read as amounts in the currency " + unit, "they are codes"}
}

// CheckCounts tests the guess that a column's numbers are spreadsheet serial dates or Unix times. Call it only if the
// numbers are being read that way, which [Times.Counts] reports.
//
// Ordinary amounts fall in the same ranges, so the dates must span at most 30 years and end near the present. The
// limits are fixed years, because no result may depend on the clock. Set likeAmounts if other evidence, such as the
// column's name, suggests amounts. A column whose numbers are all round is not read as dates either.
func (t *Times) CheckCounts(likeAmounts bool) Verdict {
	const maxSpan, lifetime, earliestEnd, latestEnd = 30, 70, 1995, 2040
	date := func(v float64) time.Time { return time.Unix(int64(t.Value(numberTime(v))), 0).UTC() }
	first, last := date(t.low), date(t.high)
	switch span := last.Year() - first.Year(); {
	case span > lifetime:
		return Verdict{Rejected: true}
	case span > maxSpan || last.Year() < earliestEnd || last.Year() > latestEnd || !t.uneven || likeAmounts:
		return Verdict{true, "its values are read as numbers, although its name suggests dates",
			"they are the dates " + first.Format(time.DateOnly) + " to " + last.Format(time.DateOnly)}
	}
	return Verdict{}
}

// shortYears tests the guess that the number in 24-Jan or Jan-24 is a year, and not a day.
type shortYears struct {
	numbers     [12]uint32 // numbers has one bitmap per month. Bit n is set if the number n occurred with that month.
	certain     bool       // certain is true if some field cannot be read as a month and a day, so that its number must be a year.
	numberFirst bool
	likeDays    bool // likeDays is true if some number has only one digit or is followed by a time of day.
}

func (y *shortYears) see(field string) {
	if y.certain {
		return
	}
	date, clock, _ := strings.Cut(field, " ")
	name, number, _ := strings.Cut(date, "-")
	if name != "" && name[0]-'0' <= 9 {
		name, number, y.numberFirst = number, name, true
	}
	name = strings.TrimSuffix(name, ".")
	month, day := max(monthOf(name), localMonthOf(name)), piece{text: number}.number()
	if _, ok := (&stamp{year: leapYear}).seconds(month, day); !ok {
		y.certain = true
		return
	}
	y.numbers[month-1] |= 1 << day
	y.likeDays = y.likeDays || len(number) == 1 || clock != ""
}

// leapYear is a year that contains every possible day, including February 29.
const leapYear = 2000

// extents returns the number of distinct fields such as Jan-24, and two lengths of the period that they cover. The
// first length is in months, and assumes that the numbers are years. The second is in days, and assumes that they are
// days of the month.
func (y *shortYears) extents() (fields, months, days int) {
	firstMonth, lastMonth, firstDay, lastDay := 12*32, 0, 366, 0
	for month, set := range y.numbers {
		if set != 0 {
			low, high := bits.TrailingZeros32(set), bits.Len32(set)-1
			before := time.Date(leapYear, time.Month(month+1), 1, 0, 0, 0, 0, time.UTC).YearDay() - 1
			fields += bits.OnesCount32(set)
			firstMonth, lastMonth = min(firstMonth, 12*low+month), max(lastMonth, 12*high+month)
			firstDay, lastDay = min(firstDay, before+low), max(lastDay, before+high)
		}
	}
	return fields, lastMonth - firstMonth + 1, lastDay - firstDay + 1
}

// check decides whether the number in fields such as Jan-24 is a year or a day. It prefers the interpretation that
// leaves few gaps in the sequence of dates. If neither does, it follows the convention of spreadsheets, which write
// 24-Jan for a day and Jan-24 for a month.
func (y *shortYears) check() Verdict {
	switch fields, months, days := y.extents(); {
	case y.certain, fields == 0, fields == months && fields > 12, 2*months <= days && !y.likeDays:
		return Verdict{}
	case y.numberFirst || y.likeDays || fields == days && fields > 1:
		return Verdict{true, "values such as 24-Jan look like days that lack a year, and are not read as dates; write them like 2025-01-24", "24 is the year"}
	case fields > 1:
		return Verdict{false, "in dates such as Jan-24 the number is read as the year", "it is the day"}
	}
	return Verdict{}
}
