package cell

import (
	"math/bits"
	"strings"
	"time"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// This file tests guesses: readings that each field of a column allows, but that only the whole column makes
// plausible. Parts and Vectors test theirs in the same way.

// Verdict is the result of testing a guess against a whole column. The zero value confirms the guess.
type Verdict struct {
	Rejected bool
	// Doubt says how a column is read that stays ambiguous, and Unless when that is wrong. Both are "" for other columns.
	Doubt, Unless string
}

// Warning names the doubt and the setting for the other reading. It returns "" if there is no doubt.
func (v Verdict) Warning(setting string) string {
	if v.Doubt == "" {
		return ""
	}
	return v.Doubt + "; use " + setting + " if " + v.Unless
}

// Amounts tests the guess that letters before numbers are a currency, as in Rp 12.000, and not part of a code, as in Br01.
type Amounts struct {
	padded bool // some number has a leading zero
	marked bool // some field is not letters and a number with at most one decimal, as codes are
}

// See takes a field that is a quantity.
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

// Check returns the verdict. If the spelling does not tell, the caller does: likeAmounts settles it, and likeCodes only suggests codes.
func (a *Amounts) Check(unit string, likeAmounts, likeCodes bool) Verdict {
	switch {
	case a.padded || a.marked || likeAmounts:
		return Verdict{Rejected: a.padded}
	case likeCodes:
		return Verdict{true, "its values are read as codes that begin with " + unit, "they are amounts in that currency"}
	}
	return Verdict{false, "its values are read as amounts in the currency " + unit, "they are codes"}
}

// CheckCounts tests the guess that numbers for which Counts holds are serial dates or Unix times. Amounts fall in the same ranges, so
// the dates must span at most a generation, and end near the present. The years are fixed, as no result may depend on the clock.
// likeAmounts says that something else, such as the name of the column, suggests amounts.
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
	numbers     [12]uint32 // for each month, a bit for each number
	certain     bool       // some field is not a month and a day
	numberFirst bool
	likeDays    bool // some number has one digit, or a time of day follows it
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

// leapYear has every day that a year can have.
const leapYear = 2000

// extents counts the different fields, and the months or days from the first to the last in each reading.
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

// check prefers the reading that leaves few gaps. If neither does, custom decides: spreadsheets write 24-Jan for a day,
// and Jan-24 for a month.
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
