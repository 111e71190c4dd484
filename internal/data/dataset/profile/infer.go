package profile

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/data/inventory"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

const (
	minRows     = 10 // the number of rows needed to conclude that a column's values do not repeat
	fewValues   = 10 // A column that mixes words with numbers is categorical if it has at most this many distinct values.
	maxExamples = 10
)

// These patterns match column names that hint at the meaning of a column of integers.
var (
	idName    = regexp.MustCompile(`(?i:^(.*[_ .-])?(id|uuid|guid|key|code|zip|zipcode|postcode)$)|[a-z]I[dD]$`)
	rowName   = regexp.MustCompile(`(?i)^(unnamed: 0|index|idx|row|row_?(number|num|no)|no|nr|#)\.?$`)
	dateName  = regexp.MustCompile(`(?i)date|datum|month|period`)
	className = regexp.MustCompile(`(?i)^(.*[_ .-])?(label|class|category|type|digit|species|cluster)$`)
	anyTarget = regexp.MustCompile(`(?i)^(target|y)$`)
)

// describe returns the column's type and the statistics that apply to that type. The type is inferred unless the job
// sets it.
func (c *column) describe() Column {
	out := Column{Name: c.name, Missing: c.missing}
	distinct, exact := c.distinct.Count(c.present)
	out.Distinct, out.Approximate = distinct, !exact
	var reason finding.Finding
	out.Type, reason, c.doubt = c.choose(distinct)
	if c.config.Types[c.name] != "" {
		out.Type, reason = c.config.Types[c.name], plainReason("set by the job")
	}
	out.Reason, out.Finding = reason.Problem, reason.Kind

	// In a column of numbers or dates, markers such as "?" stand for missing values, so they do not count as distinct
	// values. In a target of class numbers they would become classes, so list them for a warning.
	typed := out.Type == Number || out.Type == Date
	for _, w := range c.words {
		if w.marker && c.target && out.Type == Category && c.numbers.Present > 0 && c.notNumbers.count+c.quantities == 0 {
			out.Markers = append(out.Markers, w.text)
		}
		if typed && w.marker {
			out.Distinct--
		}
	}
	examples := c.frequent(!typed)
	switch n := &c.numbers; out.Type {
	case Number:
		c.invalid(&out, c.notNumbers, n.Present)
		if n.Present > 0 {
			out.Numbers = &Numbers{n.Min, n.Max, n.Mean, math.Sqrt(n.M2 / float64(n.Present)), !n.Fraction}
			out.Unit = c.units().Unit()
		}
	case Date:
		c.invalid(&out, c.notDates, c.dates.count)
		out.Zoned = c.dates.zoned || c.dates.times.IsUnix()
	case List:
		examples, _ = c.tags()
		out.Missing, out.Distinct, out.Approximate = c.missing-c.empty, int64(len(examples)), distinct > int64(c.capacity)
	case Vector:
		out.Missing, out.Length = c.missing+c.markers+c.vectors.Empty, max(c.vectors.Length, 0)
	case Text:
		out.Words, out.LeadingWords = c.mean(c.wholeWords), c.mean(c.leadingWords)
	}
	slices.SortStableFunc(examples, func(a, b Count) int { return cmp.Compare(b.Count, a.Count) })
	out.Examples = slices.Clone(examples[:min(len(examples), maxExamples)])
	if c.target || c.numbers.Min == -1 {
		out.LowClasses = inventory.LowClasses(c.texts())
	}
	out.HighCardinality = (out.Type == Category || out.Type == List) && out.Distinct > MaxOneHot
	if c.target {
		out.Task = taskOf(out)
	}
	return out
}

// texts returns the distinct values that the column has kept, as strings.
func (c *column) texts() (all []string) {
	for _, v := range c.values {
		all = append(all, c.text(v))
	}
	return all
}

// frequent returns the most frequent of the distinct values that the column has stored. Ties go to the value that
// occurred first. The argument selects whether markers for missing values, such as "?", are included.
func (c *column) frequent(markers bool) (examples []Count) {
	var top []value
	for _, v := range c.values {
		at := len(top)
		for at > 0 && top[at-1].count < v.count {
			at--
		}
		if at < maxExamples && (markers || !c.isMarker(v)) {
			top = slices.Insert(top[:min(len(top), maxExamples-1)], at, v)
		}
	}
	for _, v := range top {
		examples = append(examples, Count{c.text(v), v.count})
	}
	return examples
}

// invalid sets out.Missing and out.Invalid for a column of numbers or dates. Every field that is not valid counts as
// missing.
func (c *column) invalid(out *Column, s strays, valid int64) {
	out.Missing, out.Invalid = c.missing+c.present-valid, c.present-c.markers-valid
	if out.Invalid > 0 {
		out.InvalidExample, out.Distinct = s.examples[0], max(out.Distinct-int64(len(s.examples)), 0)
	}
}

func taskOf(c Column) Task {
	switch {
	case c.Type == Number:
		return Regression
	case c.Type == List:
		return Multilabel
	case c.Type != Category || c.Distinct < 2:
		return ""
	case c.Distinct == 2:
		return Binary
	}
	return Multiclass
}

func reasonOfKind(kind finding.Kind, reason string) finding.Finding {
	return finding.Finding{Kind: kind, Problem: reason}
}

// plainReason returns a reason that is only displayed to the user. It has no Kind, so no code reacts to it.
func plainReason(reason string) finding.Finding { return reasonOfKind("", reason) }

// infer returns the first type that fits the column's fields, and the reason for it. The last argument, if not empty,
// is a type to skip because an earlier guess of it was rejected or doubtful.
func (c *column) infer(distinct int64, except string) (kind string, reason finding.Finding) {
	switch {
	case c.name == "":
		return Ignore, plainReason("no name")
	case c.present == 0:
		return Ignore, plainReason("empty")
	case distinct == 1 && (c.missing == 0 || c.target):
		return Ignore, reasonOfKind(finding.Constant, "constant")
	case distinct == 1:
		return Category, plainReason("one value or none")
	case c.isImage():
		return Image, plainReason("paths of image files")
	case except != Date && c.isDate():
		return Date, plainReason("dates")
	case except != Number && c.isQuantities(distinct) && !c.isNumberedFiles() && (!c.target || distinct > MaxOneHot || c.isUnique(distinct)):
		return Number, reasonOfKind(finding.Quantities, "numbers in "+cell.UnitName(c.units().Unit()))
	case c.notNumbers.few(c.numbers.Present) && c.numberLists().proven():
		return List, plainReason("lists of numbers")
	case c.quantities == 0 && c.notNumbers.few(c.numbers.Present) && (c.notNumbers.count == 0 && !c.hasWholeDays() || distinct > fewValues):
		return c.inferNumbers(distinct)
	case except != Vector && c.vectors.Length > 0 && c.numbers.Present == 0:
		return Vector, plainReason("vectors of " + wording.Plural(c.vectors.Length, "number"))
	case c.isList(distinct):
		return List, plainReason("lists of tags")
	case c.isText(distinct):
		return Text, plainReason("free text")
	case c.isUnique(distinct):
		return Ignore, plainReason("identifier: unique values")
	}
	return Category, plainReason(wording.Plural(int(distinct), "value"))
}

// isNumberedFiles reports whether the apparent unit of the column's numbers is really an image file extension, as in
// 12.png.
func (c *column) isNumberedFiles() bool {
	return rules.Version(c.config.Rules).ReviewsColumns() && !c.config.Series && filekind.Is("1."+c.units().Unit(), filekind.Image)
}

// hasWholeDays reports whether some value looks like "30 days", which could be either a duration or the name of a
// category.
func (c *column) hasWholeDays() bool {
	return slices.ContainsFunc(c.words, func(w word) bool { return strings.HasSuffix(strings.TrimSuffix(w.text, "s"), " day") })
}

func (c *column) isUnique(distinct int64) bool {
	return 10*distinct >= 9*c.present && (c.present >= minRows || idName.MatchString(c.name))
}

func (c *column) isImage() bool {
	inline := func(v string) bool { return strings.HasPrefix(v, "data:image/") }
	return len(c.words) > 0 && c.fraction(func(v string) bool { return filekind.Is(v, filekind.Image) || inline(v) }) >= 0.9 &&
		slices.ContainsFunc(c.values[:min(len(c.values), minRows)], func(v value) bool { return inline(c.text(v)) || c.config.Exists(c.text(v)) })
}

// isDate reports whether the column holds dates. Plain numbers such as 202401 are ambiguous, so they usually count as
// dates only if the column's name suggests it.
func (c *column) isDate() bool {
	// Counts is true if the dates are plain numbers, such as spreadsheet serial dates or Unix times. They are only
	// parsed that way if the column's name suggests a date, so the name needs no further check.
	if c.dates.times.Counts() {
		return c.dates.count >= c.numbers.Present && c.notDates.few(c.dates.count) && !c.target
	}
	if !c.dates.compact {
		return c.notDates.few(c.dates.count)
	}
	return c.dates.count == c.numbers.Present && c.notDates.few(c.dates.count) && !c.target &&
		(dateName.MatchString(c.name) || c.numbers.Min > 1e7 && c.present >= minRows && !idName.MatchString(c.name))
}

// inferNumbers returns the type of a column whose values are numbers, and the reason for it. Such a column may also
// hold class numbers, codes or row numbers.
func (c *column) inferNumbers(distinct int64) (kind string, reason finding.Finding) {
	n := &c.numbers
	for _, w := range c.words {
		if w.marker {
			distinct--
		}
	}
	integers, named := !n.Fraction, idName.MatchString(c.name) || rowName.MatchString(c.name)
	gapless := integers && n.Max-n.Min+1 <= 1.1*float64(distinct) && (n.Min == 0 || n.Min == 1)
	switch unique := c.isUnique(distinct); {
	case distinct == 1 && c.target:
		return Ignore, reasonOfKind(finding.Constant, "constant")
	case c.target && distinct == 2:
		return Category, plainReason("two values")
	case c.target && integers && className.MatchString(c.name) && !unique, c.target && gapless && anyTarget.MatchString(c.name) && distinct <= fewValues && n.Min == 0:
		return Category, plainReason(fmt.Sprintf("%d class numbers", distinct))
	case c.target && !c.code:
	case gapless && distinct == c.present && !ageName.MatchString(c.name) && (!n.Uneven && c.present >= minRows || c.present >= 10*minRows || named):
		return Ignore, plainReason("identifier: row numbers")
	case unique && (c.code || integers && named):
		return Ignore, plainReason("identifier: unique codes")
	case c.countsRows():
		return Ignore, reasonOfKind(finding.RowNumbers, "identifier: row numbers with gaps")
	case c.code:
		return Category, reasonOfKind(finding.Codes, "codes with leading zeros")
	case integers && idName.MatchString(c.name):
		return Category, reasonOfKind(finding.Codes, "codes, by the name")
	}
	if integers {
		return Number, plainReason("integers")
	}
	return Number, plainReason("numbers")
}

func (c *column) isText(distinct int64) bool {
	n, varied := c.mean(c.leadingWords), distinct > MaxOneHot && 5*distinct > c.present || 2*distinct > c.present
	return n >= 2.5 && varied || n >= 8 && distinct > MaxOneHot
}

// isList reports whether the values are lists. A list is either in brackets, or consists of short tags that recur
// across values. If the separator is a comma or a semicolon, some tags must also occur in different positions, which
// distinguishes a list from a name or an address.
func (c *column) isList(distinct int64) bool {
	if c.fraction(encoder.Bracketed) >= 0.9 {
		return c.fraction(func(v string) bool { return strings.Contains(v, "{") }) == 0
	}
	separator := c.separator()
	if separator == "" || c.fraction(func(v string) bool { return strings.Contains(v, separator) }) < 0.05 {
		return false
	}
	tags, uses := c.tags()
	length, first, later := 0, map[string]bool{}, map[string]bool{}
	for _, tag := range tags {
		length += words(tag.Value)
	}
	for _, v := range c.values {
		for i, tag := range strings.Split(c.text(v), separator) {
			tag = strings.TrimSpace(tag)
			first[tag], later[tag] = first[tag] || i == 0, later[tag] || i > 0
		}
	}
	moving := len(slices.DeleteFunc(slices.Clone(tags), func(tag Count) bool { return !first[tag.Value] || !later[tag.Value] }))
	if length > 3*len(tags) {
		return false
	}
	if separator == "|" {
		return 2*uses >= 3*len(tags) || distinct <= fewValues
	}
	return 2*uses >= 3*len(tags) && 5*moving >= len(tags)
}

// separator returns the first of encoder.ListSeparators that occurs in any of the column's values, or "" if none does.
func (c *column) separator() string {
	for _, s := range strings.Split(encoder.ListSeparators, "") {
		if slices.ContainsFunc(c.words, func(w word) bool { return !encoder.Bracketed(w.text) && strings.Contains(w.text, s) }) {
			return s
		}
	}
	return ""
}

// tags splits the distinct values that the column has stored into tags, and returns the number of rows that have each
// tag. The second result is the total number of tags in those distinct values.
func (c *column) tags() (tags []Count, uses int) {
	counts, separator := map[string]int64{}, c.separator()
	for _, v := range c.values {
		for _, tag := range encoder.Tags(c.text(v), separator) {
			counts[tag] += v.count
			uses++
		}
	}
	for _, tag := range slices.Sorted(maps.Keys(counts)) {
		tags = append(tags, Count{tag, counts[tag]})
	}
	return tags, uses
}
