package cell

import (
	"regexp"
	"strconv"
	"strings"
)

// What the number in a column beside that of the year may count, other than months.
const (
	Quarter = "quarter"
	Week    = "week"
)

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

// withPart writes a year and the number of its quarter or week as 2024-Q3. Other fields stay as they are.
func withPart(field, part string) string {
	if part == "" {
		return field
	}
	if year, n, _, ok := yearAndPart(field); ok {
		return year + "-" + strings.ToUpper(part[:1]) + strconv.Itoa(n)
	}
	return field
}

// Parts finds what is counted beside the year in a time of two columns.
type Parts struct {
	year    string
	several bool // years
	last    int  // the largest number
	at      int  // its column
}

// See takes the two fields with a space between them, and reports whether they are a year and a number.
func (p *Parts) See(field string) bool {
	year, part, at, ok := yearAndPart(field)
	if ok {
		*p = Parts{strings.Clone(year), p.several || p.year != "" && year != p.year, max(p.last, part), at}
	}
	return ok
}

// Settle returns Quarter, Week, or "" for months. The name of the column tells, or else its numbers, or
// else expected, the result for another file.
func (p *Parts) Settle(names [2]string, expected string) string {
	switch name := names[p.at]; {
	case p.year == "":
		return expected
	case monthName.MatchString(name):
		return ""
	case quarterName.MatchString(name):
		return Quarter
	case weekName.MatchString(name), p.last > 12:
		return Week
	case p.several && p.last == 4:
		return Quarter
	}
	return expected
}
