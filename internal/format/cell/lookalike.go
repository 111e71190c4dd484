package cell

import (
	"strings"
	"time"
)

// These are the messages that Lookalike.Warning returns.
const (
	// MayBeYearFirst warns that dates with a two-digit year may begin with the year.
	MayBeYearFirst = "dates such as 23/01/31 are read with the year last, but they span a much shorter time if the year is first; " +
		"if the year is first, write them like 2023-01-31"
	// MayBeDays warns that a column which the job declares as dates may hold days without a year.
	MayBeDays = "in dates such as 24-Jan the number is read as the year, but these look like days that lack a year; if so, write them like 2025-01-24"
	// MayBeMonths warns that the decimal numbers in a time series' time column may be months.
	MayBeMonths = "times such as 2015.01 are read as decimal numbers, so 2015.13 follows 2015.12; if they are months, write them like 2015-01"
)

// Lookalike detects a time column that parses without error, but probably means something other than what was parsed.
type Lookalike struct {
	count                 int
	notYearFirst, notDots bool
	padded                bool // padded is true if some month is written with two digits.
	// These are the ranges (minimum and maximum) of two numbers in dates such as 23/01/31: the first number, 23, and
	// the last, 31.
	first, last [2]int
	days        [2]int64 // days holds the earliest and the latest date, in days since 1970, assuming that the year comes first.
	years       shortYears
}

// See examines one field of the column. The caller must skip missing values.
func (l *Lookalike) See(field string) {
	l.notDots = l.notDots || !l.seeMonth(field)
	l.notYearFirst = l.notYearFirst || !l.seeDate(field)
	l.years.see(field)
	l.count++
}

// CheckYears tests the guess that the numbers of dates such as 24-Jan are years.
func (l *Lookalike) CheckYears() Verdict { return l.years.check() }

// seeMonth reports whether a field looks like a year and a month, such as 2015.01. It also accepts 2015.1, because a
// spreadsheet drops the trailing zero of October.
func (l *Lookalike) seeMonth(field string) bool {
	if len(field) < 6 || len(field) > 7 || field[4] != '.' && field[4] != ',' {
		return false
	}
	year, month := piece{text: field[:4]}.number(), piece{text: field[5:]}.number()
	l.padded = l.padded || len(field) == 7
	return 1800 <= year && year <= 2200 && 1 <= month && month <= 12 && (len(field) == 7 || month == 1)
}

// seeDate reports whether a field is a valid date when its first two digits are taken as the year. It also updates the
// ranges of the dates seen so far.
func (l *Lookalike) seeDate(field string) bool {
	if len(field) < 6 || !strings.Contains("/.", field[2:3]) {
		return false
	}
	var space [16]piece
	p, ok := cut(field, space[:0])
	if !ok || len(p) < 3 || len(p[2].text) > 2 {
		return false
	}
	year, month, day := p[0].number(), p[1].number(), p[2].number()
	at := time.Date(2000+year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
	days := at.Unix() / 86400
	if l.count == 0 {
		l.first, l.last, l.days = [2]int{year, year}, [2]int{day, day}, [2]int64{days, days}
	}
	l.first = [2]int{min(l.first[0], year), max(l.first[1], year)}
	l.last = [2]int{min(l.last[0], day), max(l.last[1], day)}
	l.days = [2]int64{min(l.days[0], days), max(l.days[1], days)}
	return year >= 0 && int(at.Month()) == month && at.Day() == day
}

// Warning returns a message about what the column's times probably mean: MayBeYearFirst, MayBeDays or MayBeMonths. It
// returns "" if there is no reason for doubt.
func (l *Lookalike) Warning() string {
	years := int64(l.last[1] - l.last[0])
	// Dates such as 01/02/23 and 01/03/23 are monthly data, which falls on the first or the last working days of each
	// month. Their first numbers are always close together, so that is no evidence that those numbers are years.
	monthly := l.first[1] <= 4 || l.first[0] >= 26 && l.first[1] >= 30
	switch {
	case !l.notDots && l.padded:
		return MayBeMonths
	case l.CheckYears().Rejected:
		return MayBeDays
	case !l.notYearFirst && l.count >= 10 && !monthly && years > 1 && 365*years >= 3*(l.days[1]-l.days[0]):
		return MayBeYearFirst
	}
	return ""
}
