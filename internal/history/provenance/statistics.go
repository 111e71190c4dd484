package provenance

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// This file compares the column statistics of the current training table with those that the model recorded.

func columnsOf(fit *shard.Fit) []shard.Column { return slices.Concat(fit.Columns, fit.Target) }

func namesOf(fit *shard.Fit) (names []string) {
	for _, c := range columnsOf(fit) {
		if !slices.Contains(names, c.Name) {
			names = append(names, c.Name)
		}
	}
	return names
}

// without returns the items of the first list that are not in the second.
func without(a, b []string) []string {
	in := map[string]bool{}
	for _, item := range b {
		in[item] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(item string) bool { return in[item] })
}

// compareNames describes how the current column names and their order differ from those that the model recorded. It
// catches changes to columns that the job reads without listing them.
func compareNames(now, then *shard.Fit) []string {
	got, want := namesOf(now), namesOf(then)
	switch missing, added := without(want, got), without(got, want); {
	case len(missing) > 0 && len(added) > 0:
		return []string{fmt.Sprintf("data.train lacks the %s, and has the new %s", columnList(missing), columnList(added))}
	case len(missing) > 0:
		return []string{"data.train lacks the " + columnList(missing)}
	case len(added) > 0:
		return []string{"data.train has the new " + columnList(added)}
	case !slices.Equal(got, want):
		return []string{"data.train has its columns in another order; expected " + quoted(want)}
	}
	return nil
}

// compareRanges reports numeric columns whose range has changed although the encoded records are the same. That happens
// if a column's unit changes, because normalization cancels the scale.
func compareRanges(now, then *shard.Fit) (lines []string) {
	recorded := columnsOf(then)
	for i, got := range columnsOf(now) {
		if i < len(recorded) && hasRange(recorded[i]) && (got.Low != recorded[i].Low || got.High != recorded[i].High) {
			lines = append(lines, otherRange(got.Low, got.High, recorded[i]))
		}
	}
	return lines
}

// hasRange reports whether a column is numeric and has a recorded minimum and maximum.
func hasRange(c shard.Column) bool { return c.Type == "number" && c.Low < c.High }

const changedValues = "data.train has changed values: "

func otherRange(low, high float64, want shard.Column) string {
	return fmt.Sprintf(changedValues+"the column %q ranges from %.12g to %.12g, but ranged from %.12g to %.12g in training", want.Name, low, high, want.Low, want.High)
}

// evidence is the result of comparing each column's current statistics with the statistics that the model recorded
// during training.
type evidence struct {
	changed []string // the columns whose statistics differ
	// certain holds messages about differences that prove that the table was edited, because reordering its rows could
	// not have caused them.
	certain []string
	// witnesses counts the unchanged columns whose statistics would almost certainly have changed if different rows had
	// been selected for training. They are evidence that the rows were not reordered.
	witnesses int
}

// compareValues describes training files that have the recorded number of records, but in which every shard differs. It
// uses the column statistics to tell edited values from reordered rows.
func compareValues(j *prepare.Job, then *shard.Fit, s source) []string {
	if tableOptions(j.Spec) == nil || j.Spec.Start.Weights != "" {
		// A job with initial weights inherits its statistics from that model, so they reveal nothing about the current
		// data.
		return []string{s.changedOrReordered()}
	}

	holdsOut := len(s.parts) > 1
	e := gather(j, then, holdsOut)
	sameWords := slices.Equal(j.Train.Manifest.Fit.Vocabulary, then.Vocabulary)
	const prefix = "data.train has as many records as expected, "
	// Report the most specific conclusion that the evidence supports.
	switch {
	case len(e.certain) > 0:
		return e.certain
	case len(e.changed) > 0 && len(e.changed) <= e.witnesses:
		return []string{fmt.Sprintf("data.train probably has changed values in the %s: no other column has different statistics", columnList(e.changed))}
	case len(e.changed) > 0 && holdsOut:
		return []string{fmt.Sprintf(prefix+"but its training rows have other statistics in the %s: "+
			"the rows are in another order, which changes those that are held out, or values have changed", columnList(e.changed))}
	case len(e.changed) > 0 || e.witnesses == 0 || !sameWords:
		return []string{s.changedOrReordered()}
	case len(s.parts[0].got.Shards) >= manyShards:
		return []string{prefix + "and its columns have the recorded statistics, but every shard differs: the rows are probably in another order"}
	}
	return []string{prefix + "and its columns have the recorded statistics: the rows are in another order, or a value has changed that the statistics do not cover, such as a class label"}
}

// gather compares the statistics of each column with those that the model recorded. The last argument is true if a
// validation or test set is held out of the training files, so that the row order affects the statistics.
func gather(j *prepare.Job, then *shard.Fit, holdsOut bool) (e evidence) {
	now := &j.Train.Manifest.Fit
	// Every class has a training record regardless of the row order, so a different set of classes proves a change.
	if line := categoryChanges(now.Classes, then.Classes); line != "" {
		e.certain = append(e.certain, changedValues+"its target "+line)
	}

	recorded := columnsOf(then)
	for i, got := range columnsOf(now) {
		if i >= len(recorded) || slices.Contains(e.changed, got.Name) {
			continue
		}
		want := recorded[i]
		if sameStatistics(got, want) {
			if isSensitive(want) {
				e.witnesses++
			}
			continue
		}

		e.changed = append(e.changed, got.Name)
		low, high, known := rangeInFile(j.Data, got.Name)
		lost := want.Low < low || want.High > high // The recorded minimum or maximum no longer occurs in any row.
		// A new minimum or maximum proves that the table was edited only if no rows are held out of training. Otherwise
		// the value may have been in a held-out row all along.
		gained := !holdsOut && (low < want.Low || high > want.High)
		switch words := categoryChanges(got.Categories, want.Categories); {
		case known && hasRange(want) && (lost || gained):
			e.certain = append(e.certain, otherRange(low, high, want))
		case !holdsOut && !want.Other && words != "":
			e.certain = append(e.certain, fmt.Sprintf(changedValues+"the column %q %s", got.Name, words))
		}
	}
	return e
}

// categoryChanges describes how two sets of classes or categories differ. It returns "" if they are equal.
func categoryChanges(got, want []string) string {
	switch missing, added := without(want, got), without(got, want); {
	case len(missing) > 0 && len(added) > 0:
		return fmt.Sprintf("now has %s, and no longer has %s", quoted(added), quoted(missing))
	case len(missing) > 0:
		return "no longer has " + quoted(missing)
	case len(added) > 0:
		return "now has " + quoted(added)
	}
	return ""
}

// rangeInFile returns the minimum and maximum of a numeric column in the training files, including the rows that are
// held out of them.
func rangeInFile(data *dataset.Summary, column string) (low, high float64, known bool) {
	if data == nil {
		return 0, 0, false
	}
	low, high = math.Inf(1), math.Inf(-1)
	for _, p := range data.Parts() {
		for _, c := range p.Columns {
			if c.Name == column && c.Type == "number" && c.Low != nil && p.File == data.Train.File {
				low, high = min(low, *c.Low), max(high, *c.High)
			}
		}
	}
	return low, high, low <= high
}

// sameStatistics reports whether two columns have the same statistics. It tolerates the rounding errors that come from
// summing the rows in a different order.
func sameStatistics(a, b shard.Column) bool {
	if b.Low == b.High { // Older models do not record the minimum and maximum, so do not compare them.
		a.Low, a.High = b.Low, b.High
	}
	numbers := func(c shard.Column) []float64 {
		all := append([]float64{c.Shift, c.Scale, c.Low, c.High}, c.Quantiles...)
		if c.Fill != nil {
			all = append(all, *c.Fill)
		}
		return all
	}
	tolerance := 1e-9 * (b.High - b.Low + math.Abs(b.Scale))
	near := func(x, y float64) bool { return math.Abs(x-y) <= tolerance }
	return slices.EqualFunc(numbers(a), numbers(b), near) && categoryChanges(a.Categories, b.Categories) == "" && a.Indicator == b.Indicator
}

// isSensitive reports whether a column's statistics would change if different rows were selected for training. That
// holds for a mean and standard deviation, and for quantiles with few ties.
func isSensitive(c shard.Column) bool {
	if len(c.Quantiles) > 0 {
		return 2*len(slices.Compact(slices.Clone(c.Quantiles))) > len(c.Quantiles)
	}
	return c.Type == "number" && c.Clip == 0 && c.Scale != 1 && c.Shift != c.Low
}
