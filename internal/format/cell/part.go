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

// What the number in a column beside that of the year may count, other than months.
const (
	Quarter = "quarter"
	Week    = "week"
)

// MaxParts is the largest number of parts of a year.
const MaxParts = 53

// PartOf returns the Times.Part of a year of n parts: "" for months, Quarter, Week, or else n as a text.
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

// EqualParts returns the number of parts of a Times.Part that is not months, quarters or weeks; otherwise 0.
func EqualParts(part string) int {
	if part == "" || part[0] > '9' {
		return 0
	}
	n, _ := strconv.Atoi(part) // 0 if it is damaged
	return max(n, 0)
}

// PartStart returns the day on which a part of a year of n parts begins. Parts count from 0, and continue in
// other years. They consist of months if they can.
func PartStart(year, part, n int) time.Time {
	years := int(math.Floor(float64(part) / float64(n)))
	if year, part = year+years, part-years*n; 12%n == 0 {
		return time.Date(year, time.Month(1+part*12/n), 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Date(year, time.January, 1+part*365/n, 0, 0, 0, 0, time.UTC)
}

// The names of such columns.
var (
	monthName   = regexp.MustCompile(`(?i)month|monat|mois|^(mes|mm?)$`)
	quarterName = regexp.MustCompile(`(?i)qtr|quart|trimest|k[vw]art|^q$`)
	weekName    = regexp.MustCompile(`(?i)week|woche|semaine|semana|^(kw|wk?)$`)
)

// yearAndPart splits the fields of two columns, such as "2024 3" or "3 2024". at is the place of the part.
func yearAndPart(field string) (year string, part, at int, ok bool) {
	year, other, _ := strings.Cut(field, " ")
	if year, other, at = Canonical(year), Canonical(other), 1; len(other) == 4 {
		year, other, at = other, year, 0
	}
	if len(year) != 4 || len(other) > 2 || strings.Trim(year+other, "0123456789") != "" {
		return "", 0, 0, false
	}
	part, err := strconv.Atoi(other)
	return year, part, at, err == nil
}

// withPart writes a year and the number of its part as 2024-Q3, or as a date. Other fields stay as they are.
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
		return "" // not a time
	default:
		return PartStart(piece{text: year}.number(), i-1, n).Format(time.DateOnly)
	}
}

// Parts finds what is counted beside the year in a time of two columns.
type Parts struct {
	Names [2]string // of the columns

	ends        map[int]int // the largest number of each year
	first, last int         // the range of the numbers
	at          int         // their column
}

// See takes the two fields with a space between them, and reports whether they are a year and a number.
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

// Settle returns the Times.Part. The name of the column tells, or else its numbers, or else expected, the result
// for another file.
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

// check divides the year into N if the numbers run from 1 to N in the years that are over. Otherwise they are months or weeks.
func (p *Parts) check() (string, Verdict) {
	const nearlyWeeks = 49 // a business may close at the end of the year
	complete, n := 0, p.last
	for _, end := range p.ends {
		if end == n {
			complete++
		}
	}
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
