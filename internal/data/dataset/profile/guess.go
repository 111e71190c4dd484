package profile

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
)

// amountName matches column names that suggest amounts of money.
var amountName = regexp.MustCompile(`(?i)price|preis|amount|betrag|cost|salary|wage|income|revenue|sales|duty|(^|[^a-z])(fee|rent|tax)s?($|[^a-z])`)

// choose returns the type of the column and the reason for it. It guesses a type, and tests the guess against the whole
// column. If the test rejects the guess, it takes the next type that fits. The last result is a warning if the type
// remains ambiguous, and is empty otherwise.
func (c *column) choose(distinct int64) (kind string, reason finding.Finding, doubt string) {
	guess, reason := c.infer(distinct, "")
	verdict := c.check(guess, distinct)
	next, nextReason := guess, reason
	if verdict != (cell.Verdict{}) {
		next, nextReason = c.infer(distinct, guess)
	}
	kind, other := guess, next
	if verdict.Rejected {
		kind, reason, other = next, nextReason, guess
	}
	// The variable other is the alternative type that the warning suggests. Suggest a category instead of ignoring the
	// column.
	if other == Ignore {
		other = Category
	}
	// In a time series, only warn about doubtful numbers. Its timestamps are checked later, when the rows are sorted,
	// and it does not support vector columns.
	if c.config.Series && guess != Number {
		return kind, reason, ""
	}
	if kind == Number && c.quantities == 0 && verdict.Doubt == "" {
		return kind, reason, c.numberLists().doubt(c.name)
	}
	return kind, reason, verdict.Warning(remedy.Column(c.name, other))
}

// check tests whether the guessed type is plausible for the column as a whole. The individual fields are already known
// to parse as that type.
func (c *column) check(guess string, distinct int64) cell.Verdict {
	checks := rules.Version(c.config.Rules).ChecksGuesses()
	switch {
	// A target that holds lists of integers is a set of labels or of word tags, not a vector.
	case guess == Vector && (!checks || c.target && !c.vectors.Fractions):
		return cell.Verdict{Rejected: true}
	case guess == Vector:
		return c.vectors.Check()
	case guess == Number && c.quantities > 0:
		return c.checkAmounts(distinct, checks)
	case guess != Date:
	case !c.dates.times.Counts() && c.dates.times.MayBeCodes():
		return cell.Verdict{Rejected: true}
	case checks && c.dates.times.Counts():
		return c.dates.times.CheckCounts(amountName.MatchString(c.name))
	case checks:
		return c.dates.lookalike.CheckYears()
	}
	return cell.Verdict{}
}

// checkAmounts tests whether numbers with a unit are really quantities, or codes that contain a letter. Codes tend to
// repeat, and they are either few, or consecutive, or have a subcode as in "K 29.2".
func (c *column) checkAmounts(distinct int64, checks bool) cell.Verdict {
	n, named := &c.numbers, idName.MatchString(c.name)
	spelled := c.units().MayBeCodes(named)
	if !checks || spelled && named {
		return cell.Verdict{Rejected: spelled}
	}
	repeated := 2*distinct <= c.present && (distinct <= MaxOneHot || n.Max-n.Min < 2*float64(distinct) || n.Fraction)
	verdict := c.amounts.Check(c.units().Unit(), !spelled && amountName.MatchString(c.name), spelled || repeated)
	verdict.Rejected = verdict.Rejected || spelled
	return verdict
}

// decimalsShape matches the beginning of a bracketed list of numbers, at least one of which has a fractional part.
var decimalsShape = regexp.MustCompile(`^\[[-+\d\s,\[\]]*\d\.\d*[1-9][-+\deE.\s,\[\]]*$`)

// spacedShape matches at least three numbers with spaces between them.
var spacedShape = regexp.MustCompile(`^[-+]?\d[-+\d.eE]*(\s+[-+]?\d[-+\d.eE]*){2,}$`)

// isSpacedVector reports whether a field looks like "0.1 0.2 0.3". It requires a decimal point, because integers with
// spaces may be a phone number.
func isSpacedVector(field string) bool {
	return strings.Contains(field, ".") && spacedShape.MatchString(field)
}

// objectsShape matches the beginning of a list of objects, as JSON or Python writes it.
var objectsShape = regexp.MustCompile(`^\[\s*\{\s*["']`)

// seeVector tries to parse the field as a vector. If it is the first field that does not match the preceding ones, it
// is recorded in c.notVector for a later warning.
func (c *column) seeVector(field string, row int64) {
	length := c.vectors.Length
	c.vectors.See(field)
	if length >= 0 && c.vectors.Length < 0 {
		c.notVector = fmt.Sprintf("record %d has %q", row+1, wording.Clip(strings.Join(strings.Fields(field), " ")))
		if length > 0 {
			c.notVector += " after lists of " + wording.Plural(length, "number")
		}
	}
}

// These patterns match amounts with a currency that the number parser may not recognize. letteredShape allows any few
// letters before the number. randShape matches the South African rand, whose symbol R also begins many codes.
var (
	letteredShape = unicode15.CompileOnce(`^\pL{1,3}\.? ?[1-9]\d*$`)
	randShape     = regexp.MustCompile(`^R ?[1-9]\d*$`)
)

// mayBeAmounts reports whether a column that was read as codes, such as R709, might hold amounts of money instead.
func (c *column) mayBeAmounts(out Column) bool {
	return (out.Type == Category || out.Type == Ignore) && out.Distinct > fewValues && c.notNumbers.count > c.numbers.Present && !idName.MatchString(c.name) &&
		(out.Distinct > MaxOneHot && c.fraction(randShape.MatchString) >= 0.9 || amountName.MatchString(c.name) && c.fraction(letteredShape().MatchString) >= 0.9)
}

// warnGuess adds a warning if the column's inferred type may be wrong, and reports whether it added one.
func (c *column) warnGuess(t *Table, out Column) bool {
	switch {
	case c.config.Types[c.name] != "":
		return false
	case c.doubt != "":
		t.warn(c.name, "%s", c.doubt)
	case out.Type != Vector && c.vectors.Length < 0 && !c.config.Series && c.fraction(decimalsShape.MatchString) >= 0.5:
		t.warnOf(finding.Suspect, c.name, "the column is not read as vectors, because %s; write all values like [0.5, 1.25] and with the same length, or use %s",
			c.notVector, remedy.Column(c.name, "ignore"))
	case (out.Type == Text || out.Type == Category || out.Type == Ignore) && out.Distinct > 1 && !c.config.Series && c.fraction(isSpacedVector) >= 0.5:
		t.warn(c.name, "the column has space-separated numbers, which are not read as vectors; write them like [0.5, 1.25], or use %s", remedy.Column(c.name, "ignore"))
	case (out.Type == Text || out.Type == Ignore) && out.Distinct > 1 && !c.target && c.fraction(objectsShape.MatchString) >= 0.5:
		advice := "move the fields that matter into separate columns"
		if out.Type == Ignore {
			advice += ", or use " + remedy.Column(c.name, "text") + " to read them as words"
		}
		t.warn(c.name, "the column has lists of objects, whose fields are not read as numbers or categories; %s", advice)
	case c.mayBeAmounts(out):
		t.warn(c.name, "values such as %q are read as codes, not as numbers. If they are amounts, write them without letters. If they are "+
			"codes, confirm that with %s",
			c.notNumbers.examples[0], remedy.Column(c.name, out.Type))
	default:
		return false
	}
	return true
}
