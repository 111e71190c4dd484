package profile

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// integersShape matches an integer, or a list of them. thousandsShape matches those lists that are also one integer.
var (
	integersShape  = regexp.MustCompile(`^(0|[1-9]\d{0,8})( ?[,;|] ?(0|[1-9]\d{0,8}))*$`)
	thousandsShape = regexp.MustCompile(`^[1-9]\d{0,2}(,\d\d\d?)*,\d\d\d$`)
)

// From these numbers of rows with pairs, decimals would include one that descends, or one like 3,3.
const minAscending, minUnordered = 10, 40

// numberLists is the evidence on whether values such as 4,27 are decimals or lists of integers. Its counts are of rows.
type numberLists struct {
	singles    int64 // 4
	pairs      int64 // can be either: 4,27
	quarters   int64 // of those, 4,5 or 4,25 or 4,75
	onlyLists  int64 // 1,3,25 or 4, 27 or 4;27
	onlyNumber int64 // 4,05 or 3,3 or 3;3 or -4 or 4.5

	pairValues, listValues int
	example                string       // a pair
	first, later           map[int]bool // the integers that begin a value, and those that follow in a pair
	heads                  map[int]bool // those that begin a pair
	unordered              bool         // the integers of some pair descend
	short, padded          bool         // some pair is like 4,2; like 4,20. No format of numbers writes both.
}

// numberLists collects the evidence of the kept values.
func (c *column) numberLists() *numberLists {
	l := &numberLists{first: map[int]bool{}, later: map[int]bool{}, heads: map[int]bool{}}
	if c.config.Series || slices.Contains(c.config.Coerce, c.name) || !rules.Version(c.config.Rules).ReviewsColumns() || c.separator() == "" {
		return l
	}
	for _, v := range c.values {
		if text := c.text(v); integersShape.MatchString(text) {
			l.see(text, v.count)
		} else if _, err := (&cell.Numbers{}).Read(text); !c.isMarker(v) && (err == nil || numberShape.MatchString(text)) {
			l.onlyNumber += v.count
		}
	}
	return l
}

// see takes a value that matches integersShape.
func (l *numberLists) see(text string, rows int64) {
	var items []int
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r < '0' || r > '9' }) {
		n, _ := strconv.Atoi(item) // it has at most nine digits
		items = append(items, n)
	}
	switch l.first[items[0]] = true; {
	case len(items) == 1:
		l.singles += rows
	case slices.Min(items) == slices.Max(items): // no set of labels
		l.onlyNumber += rows
	case strings.ContainsAny(text, " ;|") || len(items) > 2 && !thousandsShape.MatchString(text):
		l.onlyLists, l.listValues = l.onlyLists+rows, l.listValues+1
	default:
		if l.pairs, l.pairValues, l.later[items[1]] = l.pairs+rows, l.pairValues+1, true; l.example == "" {
			l.example = text
		}
		if items[1] == 5 || items[1]%25 == 0 {
			l.quarters += rows
		}
		l.heads[items[0]], l.unordered = true, l.unordered || !slices.IsSorted(items)
		l.short, l.padded = l.short || items[1] < 10, l.padded || items[1] >= 10 && items[1]%10 == 0
	}
}

// plausible reports whether the pairs look like choices from one set: what follows a comma also begins other
// values, and is not mostly a half or a quarter. Pairs ascend, or else have their integers in either place.
func (l *numberLists) plausible() bool {
	if l.unordered && (l.pairs < minUnordered || !mostlyIn(l.heads, l.later)) {
		return false
	}
	return 10*l.onlyNumber <= l.onlyLists && 3*l.quarters <= 2*l.pairs && len(l.later) > 1 && mostlyIn(l.later, l.first) && l.pairValues >= 3 && l.pairs >= minAscending
}

// mostlyIn reports whether two thirds of a set are in another.
func mostlyIn(set, other map[int]bool) bool {
	shared := 0
	for n := range set {
		if other[n] {
			shared++
		}
	}
	return 3*shared >= 2*len(set)
}

// proven reports whether the values contradict decimals, and by more than a typing error.
func (l *numberLists) proven() bool {
	if l.plausible() {
		return l.onlyLists > 0 || l.short && l.padded
	}
	rare := 100*(l.onlyLists+l.pairs) < l.singles // those get the warning about invalid numbers
	return !rare && l.listValues >= 3 && 10*l.onlyNumber <= l.onlyLists && 10*l.onlyLists >= l.pairs && len(l.first) <= MaxOneHot
}

// doubt returns the warning about a column that is read as numbers, or "".
func (l *numberLists) doubt(name string) string {
	if !l.plausible() {
		return ""
	}
	return fmt.Sprintf("values such as %q are read as one number; use %s if they are several, such as labels or answers",
		l.example, remedy.Column(name, "list"))
}
