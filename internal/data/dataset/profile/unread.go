package profile

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
)

// These patterns match values that were probably meant as dates or numbers, even if they cannot be parsed. numberShape
// does not match letters followed by an integer, because that is more likely a code.
var (
	dateShape   = unicode15.CompileOnce(`^(\d\d?|\d{4})[-/. ]+(\d\d?|[\pL\pM]{2,12})[-/.]+(\d\d|\d{4})($|[ T,])|^\d\d?\.? [\pL\pM]{2,12}\.? (19|20)\d\d$`)
	numberShape = unicode15.CompileOnce(`^\D{0,5}\d[\d' ]*[.,][\d.,]*\d\D{0,5}$|^\D{0,4}[~≈<>≤≥(\p{Sc}]\D{0,2}\d+\D{0,4}$|^\D{0,2}\d+ ?[*+%\p{Sc}]\D{0,3}$`)
)

// warnUnread warns about a column in which most values look like numbers or dates, but which is not read as that type.
// It also warns about dates that may be misread.
func (c *column) warnUnread(t *Table, out Column) {
	if message := c.dates.lookalike.Warning(); out.Type == Date && message != "" {
		t.warnOf(finding.Lookalike, c.name, "%s", message)
	}
	before := len(t.Warnings)
	if c.warnGuess(t, out) {
		return
	}
	c.warnUnits(t, out)
	if out.Type == Number {
		c.warnDash(t)
	}
	if len(t.Warnings) > before || c.config.Types[c.name] != "" || c.name == "" || out.Type == Number || out.Type == Date || out.Type == Vector {
		return
	}
	many := out.Distinct > fewValues && out.Type != List && !idName.MatchString(c.name)
	switch d := &c.dates; {
	case d.times.MayBeCodes():
	case d.century && d.count >= minRows:
		t.warn(c.name, "the column is not read as dates, because the century of its two-digit years is ambiguous; write years with four digits")
	case d.mixed != "" && c.fraction(dateShape().MatchString) >= 0.5:
		t.warn(c.name, "the column is not read as dates, because some begin with the day and some with the month, such as %q; write all dates like 2024-01-31", d.mixed)
	case many && c.notDates.count > 0 && (c.fraction(dateShape().MatchString) >= 0.5 || !d.compact && 2*d.count >= c.present):
		t.warn(c.name, "the column is not read as dates, because of values such as %q; write all dates like 2024-01-31, or %s", c.notDates.examples[0], c.setting(out, Date, d.count))
	case many && c.notNumbers.count > 0 && !c.code && (c.fraction(numberShape().MatchString) >= 0.5 || 2*c.numbers.Present >= c.present):
		t.warn(c.name, "the column is not read as numbers, because of values such as %q; write all numbers like -1234.5 in one unit, or %s", c.notNumbers.examples[0], c.setting(out, Number, c.numbers.Present))
	}
}

// setting suggests a job setting for a column in which only some values parse as the given type. It suggests treating
// the other values as missing (data.coerce) only if at least half of the values are valid.
func (c *column) setting(out Column, kind string, valid int64) string {
	if 2*valid >= c.present-c.markers {
		return fmt.Sprintf("use %s and list it in data.coerce", remedy.Column(c.name, kind))
	}
	return fmt.Sprintf("use %s if they are not %ss", remedy.Column(c.name, out.Type), kind)
}

// warnDash warns if a numeric column contains "-" but never 0, because the dash may then mean zero instead of missing.
func (c *column) warnDash(t *Table) {
	isDash := func(w word) bool { return w.marker && w.text == "-" }
	if slices.ContainsFunc(c.words, isDash) && !slices.ContainsFunc(c.values, func(v value) bool { return v.fingerprint == numberFingerprint(0) }) {
		t.warn(c.name, `"-" counts as missing; if it stands for 0, write 0`)
	}
}
