package cell

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// These are values of Times.Part. They apply when a time is split into two columns, a year and a number, and the number
// counts quarters or weeks instead of months.
const (
	Quarter = "quarter"
	Week    = "week"
)

// MaxParts is the largest number of periods into which a year can be divided.
const MaxParts = 53

// PartOf returns the value of Times.Part for a year that is divided into n periods. That is "" for months, Quarter for
// quarters, Week for weeks, and otherwise n as a decimal string.
func PartOf(n int) string {
	switch n {
	case 4:
		return Quarter
	case 12:
		return ""
	case 52, 53:
		return Week
	}
	return strconv.Itoa(n)
}

// EqualParts returns the number of periods per year that a value of Times.Part specifies. It returns 0 for months,
// quarters and weeks, which follow the calendar.
func EqualParts(part string) int {
	if part == "" || part[0] > '9' {
		return 0
	}
	n, _ := strconv.Atoi(part) // Ignore the error: a malformed value gives 0.
	return max(n, 0)
}

// PartStart returns the first day of a period, in a year that is divided into n periods. Periods are numbered from 0,
// and numbers out of range continue into the neighboring years. If n divides 12, the periods consist of whole months.
func PartStart(year, part, n int) time.Time {
	years := int(math.Floor(float64(part) / float64(n)))
	year, part = year+years, part-years*n
	if 12%n == 0 {
		return time.Date(year, time.Month(1+part*12/n), 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Date(year, time.January, 1+part*365/n, 0, 0, 0, 0, time.UTC)
}

// These patterns match the names of columns that hold the number of a month, a quarter or a week.
var (
	monthName   = regexp.MustCompile(`(?i)month|monat|mois|^(mes|mm?)$`)
	quarterName = regexp.MustCompile(`(?i)qtr|quart|trimest|k[vw]art|^q$`)
	weekName    = regexp.MustCompile(`(?i)week|woche|semaine|semana|^(kw|wk?)$`)
)

// yearAndPart splits a time that was joined from two columns, such as "2024 3" or "3 2024", into the year and the
// period's number. The third result is the period's position: 0 if it comes first, and 1 if it comes second.
func yearAndPart(field string) (year string, part, at int, ok bool) {
	year, other, _ := strings.Cut(field, " ")
	year, other, at = Canonical(year), Canonical(other), 1
	if len(other) == 4 {
		year, other, at = other, year, 0
	}
	if len(year) != 4 || len(other) > 2 || strings.Trim(year+other, "0123456789") != "" {
		return "", 0, 0, false
	}
	part, err := strconv.Atoi(other)
	return year, part, at, err == nil
}

// withPart rewrites a year and a period number, such as "2024 3", as 2024-Q3, 2024-W3 or a date, depending on the kind
// of period. It returns other fields unchanged.
func withPart(field, part string) string {
	if part == "" {
		return field
	}
	year, i, _, ok := yearAndPart(field)
	switch n := EqualParts(part); {
	case !ok:
		return field
	case n == 0:
		return year + "-" + unicode15.ToUpper(part[:1]) + strconv.Itoa(i)
	case i < 1 || i > n:
		return "" // The period is out of range, and the empty string will fail to parse as a time.
	default:
		return PartStart(piece{text: year}.number(), i-1, n).Format(time.DateOnly)
	}
}

// Parts detects whether the number in a two-column time such as "2024 3" counts months, quarters, weeks or other
// periods.
type Parts struct {
	Names [2]string // Names holds the names of the two columns.

	ends        map[int]int // ends maps each year to its largest period number.
	first, last int         // first and last are the smallest and the largest period number.
	at          int         // at is the index of the column that holds the period numbers.
}

// See examines the fields of the two columns, joined by a space. It reports whether they are a year and a period
// number.
func (p *Parts) See(field string) bool {
	text, part, at, ok := yearAndPart(field)
	if !ok {
		return false
	}
	if p.ends == nil {
		p.ends, p.first = map[int]int{}, part
	}
	year := piece{text: text}.number()
	p.ends[year], p.first, p.last, p.at = max(p.ends[year], part), min(p.first, part), max(p.last, part), at
	return true
}

// Settle decides whether the numbers count months, quarters, weeks or other periods, and returns that as a value for
// Times.Part. It decides by the column's name if possible, and otherwise by the column's numbers. If neither helps, it
// returns its last argument, which is the kind of period that was found in another file.
func (p *Parts) Settle(v rules.Version, expected string) (string, Verdict) {
	switch name := p.Names[p.at]; {
	case p.ends == nil:
		return expected, Verdict{}
	case monthName.MatchString(name):
		return "", Verdict{}
	case quarterName.MatchString(name):
		return Quarter, Verdict{}
	case weekName.MatchString(name):
		return Week, Verdict{}
	case v.ChecksGuesses():
		return p.check()
	case p.last > 12:
		return Week, Verdict{}
	case len(p.ends) > 1 && p.last == 4:
		return Quarter, Verdict{}
	}
	return expected, Verdict{}
}

// check infers the kind of period from the numbers alone. If they run from 1 to N in the completed years, a year has N
// periods. Otherwise they are taken as months or weeks.
func (p *Parts) check() (string, Verdict) {
	const nearlyWeeks = 49 // Weekly data can stop short of week 52, because a business may close at the end of the year.
	complete, n := 0, p.last
	for _, end := range p.ends {
		if end == n {
			complete++
		}
	}
	// The numbers form a yearly cycle if they start at 1, and at least half of the years reach the same maximum. One
	// year is not counted, because the last may be incomplete.
	cyclic := p.first == 1 && n > 1 && len(p.ends) > 1 && 2*complete >= len(p.ends)-1
	reading := func(parts string) Verdict {
		return Verdict{Doubt: fmt.Sprintf("%q runs from %d to %d, and is read as %s", p.Names[p.at], p.first, n, parts), Unless: "a year has N of them, such as 12 months or 52 weeks"}
	}
	switch {
	case n >= nearlyWeeks:
		return Week, Verdict{}
	case n == 12 || n == 4 && cyclic:
		return PartOf(n), Verdict{}
	case cyclic:
		return PartOf(n), reading(fmt.Sprint(n, " equal parts of the year"))
	case n > 12:
		return Week, reading("weeks")
	}
	return "", reading("months")
}
