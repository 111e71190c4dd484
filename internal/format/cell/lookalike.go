package cell

import (
	"strings"
	"time"
)

// The warnings of Lookalike.
const (
	// MayBeYearFirst is about dates.
	MayBeYearFirst = "dates such as 23/01/31 are read with the year last, but these lie much closer together with the year first; " +
		"if it is first, write them like 2023-01-31"
	// MayBeDays is about dates that a job has declared.
	MayBeDays = "in dates such as 24-Jan the number is read as the year, but these look like days that lack a year; if so, write them like 2025-01-24"
	// MayBeMonths is about the times of a series.
	MayBeMonths = "times such as 2015.01 are read as decimal numbers, so 2015.13 follows 2015.12; if they are months, write them like 2015-01"
)

// Lookalike finds columns of times that can be read, but probably mean something else.
type Lookalike struct {
	count                 int
	notYearFirst, notDots bool
	padded                bool     // some month has two digits
	first, last           [2]int   // the ranges of these numbers of dates such as 23/01/31
	days                  [2]int64 // their range with the year first
	years                 shortYears
}

// See takes a field of the column that is not missing.
func (l *Lookalike) See(field string) {
	l.notDots = l.notDots || !l.seeMonth(field)
	l.notYearFirst = l.notYearFirst || !l.seeDate(field)
	l.years.see(field)
	l.count++
}

// CheckYears tests the guess that the numbers of dates such as 24-Jan are years.
func (l *Lookalike) CheckYears() Verdict { return l.years.check() }

// seeMonth reports whether a field is like 2015.01, or 2015.1, which a spreadsheet makes of October.
func (l *Lookalike) seeMonth(field string) bool {
	if len(field) < 6 || len(field) > 7 || field[4] != '.' && field[4] != ',' {
		return false
	}
	year, month := piece{text: field[:4]}.number(), piece{text: field[5:]}.number()
	l.padded = l.padded || len(field) == 7
	return 1800 <= year && year <= 2200 && 1 <= month && month <= 12 && (len(field) == 7 || month == 1)
}

// seeDate reports whether a field is a date if its first two digits are the year.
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

// Warning returns MayBeYearFirst, MayBeDays, MayBeMonths or "".
func (l *Lookalike) Warning() string {
	years := int64(l.last[1] - l.last[0])
	monthly := l.first[1] <= 4 || l.first[0] >= 26 && l.first[1] >= 30 // the first or last working days of months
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
