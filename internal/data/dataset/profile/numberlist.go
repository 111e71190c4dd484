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

// integersShape matches one integer or a list of integers. thousandsShape matches the lists that could also be a single
// integer with thousands separators.
var (
	integersShape  = regexp.MustCompile(`^(0|[1-9]\d{0,8})( ?[,;|] ?(0|[1-9]\d{0,8}))*$`)
	thousandsShape = regexp.MustCompile(`^[1-9]\d{0,2}(,\d\d\d?)*,\d\d\d$`)
)

// Values such as 4,27 may be decimals or pairs of labels. These are the numbers of such rows that are needed to rule
// out decimals. Among minAscending decimals, we would expect a descending pair such as 7,2. Among minUnordered
// decimals, we would expect a repeated number such as 3,3.
const minAscending, minUnordered = 10, 40

// numberLists collects evidence on whether values such as 4,27 are numbers with a decimal comma or lists of integers.
// The int64 fields count rows.
type numberLists struct {
	singles   int64 // singles counts the rows with a single integer, such as 4.
	pairs     int64 // pairs counts the rows that could hold a decimal or a list, such as 4,27.
	quarters  int64 // quarters counts those of the pairs that look like halves or quarters: 4,5 or 4,25 or 4,75.
	onlyLists int64 // onlyLists counts the rows that can only hold lists, such as "1,3,25", "4, 27" or "4;27".
	// onlyNumber counts the rows that are not plausible as lists, such as "4,05", "3,3", "3;3", "-4" or "4.5".
	onlyNumber int64

	pairValues, listValues int
	example                string // the first pair, for the warning
	// first holds the first integer of every value, and later holds the second integer of every pair.
	first, later map[int]bool
	heads        map[int]bool // the first integers of pairs
	unordered    bool         // true if some pair is in descending order
	// short is true if some pair has one digit after the comma, as in 4,2. padded is true if some pair has a trailing
	// zero, as in 4,20. No number format writes both forms.
	short, padded bool
}

// numberLists examines the column's kept values for evidence on whether their commas are decimal separators or list
// separators.
func (c *column) numberLists() *numberLists {
	l := &numberLists{first: map[int]bool{}, later: map[int]bool{}, heads: map[int]bool{}}
	if c.config.Series || slices.Contains(c.config.Coerce, c.name) || !rules.Version(c.config.Rules).ReviewsColumns() || c.separator() == "" {
		return l
	}
	for _, v := range c.values {
		if text := c.text(v); integersShape.MatchString(text) {
			l.see(text, v.count)
		} else if _, err := (&cell.Numbers{}).Read(text); !c.isMarker(v) && (err == nil || numberShape().MatchString(text)) {
			l.onlyNumber += v.count
		}
	}
	return l
}

// see adds the evidence from one value that matches integersShape and occurs in the given number of rows.
func (l *numberLists) see(text string, rows int64) {
	var items []int
	for item := range strings.FieldsFuncSeq(text, func(r rune) bool { return r < '0' || r > '9' }) {
		n, _ := strconv.Atoi(item) // Ignore the error: integersShape allows at most nine digits.
		items = append(items, n)
	}
	l.first[items[0]] = true
	switch {
	case len(items) == 1:
		l.singles += rows
	case slices.Min(items) == slices.Max(items): // A set of labels does not repeat a label.
		l.onlyNumber += rows
	case strings.ContainsAny(text, " ;|") || len(items) > 2 && !thousandsShape.MatchString(text):
		l.onlyLists, l.listValues = l.onlyLists+rows, l.listValues+1
	default:
		l.pairs, l.pairValues, l.later[items[1]] = l.pairs+rows, l.pairValues+1, true
		if l.example == "" {
			l.example = text
		}
		if items[1] == 5 || items[1]%25 == 0 {
			l.quarters += rows
		}
		l.heads[items[0]], l.unordered = true, l.unordered || !slices.IsSorted(items)
		l.short, l.padded = l.short || items[1] < 10, l.padded || items[1] >= 10 && items[1]%10 == 0
	}
}

// plausible reports whether the pairs look like two choices from one set of labels, instead of decimals. The integers
// after a comma must mostly also occur at the start of other values, and must not be mostly halves or quarters. The
// pairs must also either be ascending, or use the same integers in both positions.
func (l *numberLists) plausible() bool {
	if l.unordered && (l.pairs < minUnordered || !mostlyIn(l.heads, l.later)) {
		return false
	}
	return 10*l.onlyNumber <= l.onlyLists && 3*l.quarters <= 2*l.pairs && len(l.later) > 1 && mostlyIn(l.later, l.first) && l.pairValues >= 3 && l.pairs >= minAscending
}

// mostlyIn reports whether at least two thirds of the members of the first set are also in the second.
func mostlyIn(set, other map[int]bool) bool {
	shared := 0
	for n := range set {
		if other[n] {
			shared++
		}
	}
	return 3*shared >= 2*len(set)
}

// proven reports whether the values must be lists, because too many of them contradict decimals to be typing errors.
func (l *numberLists) proven() bool {
	if l.plausible() {
		return l.onlyLists > 0 || l.short && l.padded
	}
	// If lists and pairs are rare, the column stays numeric. Values that are not numbers then get the usual warning
	// about invalid numbers.
	rare := 100*(l.onlyLists+l.pairs) < l.singles
	return !rare && l.listValues >= 3 && 10*l.onlyNumber <= l.onlyLists && 10*l.onlyLists >= l.pairs && len(l.first) <= MaxOneHot
}

// doubt returns a warning if a column that is read as numbers could also hold lists, and "" otherwise.
func (l *numberLists) doubt(name string) string {
	if !l.plausible() {
		return ""
	}
	return fmt.Sprintf("values such as %q are read as one number; use %s if they are several, such as labels or answers",
		l.example, remedy.Column(name, "list"))
}
