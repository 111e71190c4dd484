package tables

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// RowsOfRecords returns the number of rows at the beginning of a table that contain the given number of records. Rows
// without a target are not records. It returns 0 if the table has fewer records, and reports whether it has more.
func RowsOfRecords(ctx context.Context, o *CSV, e *core.Env, whole core.Split, records int64) (n int64, more bool, err error) {
	err = csvSource{WithDefaults(o), e, whole}.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if records == 0 {
			more = true
			return io.EOF
		}
		if records--; records == 0 {
			n = rows.Number + 1
		}
		return nil
	})
	return n, more, err
}

const (
	// HasTrainedRows compares at most this many columns, in at most this many rows.
	maxComparedColumns = 16
	maxComparedRows    = 1 << 19
	// minQuantiles is the number of distinct quantiles that a column needs to be compared.
	minQuantiles = 20
	// neighbors is how many values on each side of a quantile are tried as the two that it was interpolated from. The
	// nearest ones may belong to rows that were held out or added later.
	neighbors = 4

	// A column is not scored if chance reproduces more than maxChance of its quantiles. Below sharpChance, the absence
	// of an excess counts against the other columns. chanceSlack allows for errors in the estimate of that chance.
	maxChance, sharpChance, chanceSlack = 0.9, 0.2, 0.03
	// significant is the z-score that counts as evidence.
	significant = 4
	// minLost is the number of values that a column must be expected to lose before it matters that it has lost none.
	minLost = 8
)

// HasTrainedRows reports whether there is evidence that a table contains a model's training rows, in whichever order.
// fitted holds the model's input columns, and trained is the number of its training rows.
//
// A model does not store its rows. It does store the extremes of its numeric columns, and usually their quantiles. Each
// of these is a training value, or is interpolated between two adjacent ones. A table that reproduces far more of them
// than chance explains has the training rows. Columns with few distinct values give no evidence either way.
func HasTrainedRows(ctx context.Context, o *CSV, e *core.Env, whole core.Split, fitted []shard.Column, trained int64) (bool, error) {
	fitted = comparedColumns(o, fitted)
	if len(fitted) == 0 {
		return false, nil
	}
	copies, err := FindCopies(ctx, o, e, whole)
	if err != nil {
		return false, err
	}
	values, err := csvSource{WithDefaults(o), e, whole}.numbersOf(ctx, fitted, copies.Many)
	return hasExtremes(fitted, values) || hasQuantiles(fitted, values, trained), err
}

// comparedColumns returns the model's input columns whose values can reveal its training rows.
func comparedColumns(o *CSV, fitted []shard.Column) []shard.Column {
	fitted = slices.DeleteFunc(slices.Clone(fitted), func(c shard.Column) bool {
		coarse := c.Quantiles != nil && len(slices.Compact(slices.Clone(c.Quantiles))) < minQuantiles
		return ColumnType(o, c.Name) != core.ColNumber || coarse
	})
	return fitted[:min(len(fitted), maxComparedColumns)]
}

// HoldsOutTrainedRows reports whether there is evidence that a job holds out some of a model's training rows. That
// happens despite the model's bound if the hashed values of those rows have changed. train is the job's training split.
//
// Like HasTrainedRows, it looks for the model's extremes and quantiles. Each of them that the whole table reproduces, but
// the job's training rows do not, is due to a held-out row. Either the model was trained on that row, or its own row is
// gone and another has the same value by chance. The number that the whole table lacks shows how many rows are gone.
func HoldsOutTrainedRows(ctx context.Context, o *CSV, e *core.Env, train core.Split, fitted []shard.Column) (bool, error) {
	fitted = comparedColumns(o, fitted)
	if len(fitted) == 0 {
		return false, nil
	}
	source, err := csvSource{WithDefaults(o), e, train}.assign(ctx)
	if err != nil {
		return false, err
	}
	all, allErr := csvSource{source.opts, e, train.Whole()}.numbersOf(ctx, fitted, false)
	kept, err := source.numbersOf(ctx, fitted, false)
	if err := errors.Join(allErr, err); err != nil {
		return false, err
	}
	heldOut := min(train.Holdout.Test.Fraction+train.Holdout.Validation.Fraction, train.Holdout.Unseen.Below)

	lost, expected := 0, 0.0
	for i, c := range fitted {
		inAll, tried := reproduced(c, all[i])
		inKept, _ := reproduced(c, kept[i])
		chance := max(repeatedFraction(all[i]), shiftedFraction(c.Quantiles, all[i]))
		if chance > maxChance || 4*inKept < tried { // Any table would have the column's values, or they have changed.
			continue
		}

		// These are the odds that only a held-out row has a given value, against no row having it.
		odds := math.Pow(1-chance, -heldOut) - 1 + chanceSlack
		byChance := float64(float64(tried-inAll) * odds)
		// A column that should have lost many values, and has not, outweighs the others. They may reproduce the model's
		// values by design, as a column of consecutive days does.
		if float64(inAll-inKept) <= byChance && heldOut*(1-chance)*float64(inAll) >= minLost {
			return false, nil
		}
		lost, expected = lost+inAll-inKept, expected+byChance
	}
	return float64(lost) > expected+float64(significant*math.Sqrt(expected)), nil
}

// reproduced counts the extremes and quantiles of a fitted column that the sorted values reproduce, and those tried.
func reproduced(c shard.Column, values []float64) (found, tried int) {
	found, tried = reproducedQuantiles(c.Quantiles, slices.Compact(slices.Clone(values)), true)
	for _, extreme := range []float64{c.Low, c.High} {
		if _, present := slices.BinarySearch(values, extreme); present {
			found++
		}
	}
	return found, tried + 2
}

// hasExtremes reports whether the minimums and maximums of the fitted columns occur among the sorted values of those
// columns more often than chance explains.
func hasExtremes(fitted []shard.Column, values [][]float64) bool {
	// chance is a generous estimate of how often an unrelated table has a given rare extreme.
	const chance, rare = 1.0 / 3, 2

	found, tried := 0.0, 0.0
	for i, c := range fitted {
		for _, extreme := range []float64{c.Low, c.High} {
			at, present := slices.BinarySearch(values[i], extreme)
			if at+rare < len(values[i]) && values[i][at+rare] == extreme {
				continue // A frequent extreme, such as 0, is a bound that any table reaches.
			}
			tried++
			if present {
				found++
			}
		}
	}
	return found-float64(chance*tried) > significant*math.Sqrt(chance*(1-chance)*tried)
}

// hasQuantiles is like hasExtremes, for the quantiles of the given number of training rows.
func hasQuantiles(fitted []shard.Column, values [][]float64, trained int64) bool {
	// Each column gets a z-score for its excess of reproduced quantiles. One high score is not enough if other columns
	// contradict it, because a column such as the day of the year has the same values in unrelated tables.
	votes, sum, scored := 0, 0.0, 0.0
	for i, c := range fitted {
		chance := repeatedFraction(values[i])
		if c.Quantiles == nil || chance > maxChance {
			continue
		}
		found, tried := reproducedQuantiles(c.Quantiles, slices.Compact(slices.Clone(values[i])), false)
		if tried == 0 {
			continue
		}

		// In a small table, several quantiles come from the same two values, so they are not independent trials.
		trials := float64(max(min(int64(tried), trained/2), 1))
		deviation := math.Sqrt((float64(chance*(1-chance)) + 0.05) / trials)
		z := (float64(found)/float64(tried) - chance - chanceSlack) / deviation
		sum, scored = sum+min(z, significant), scored+1
		if z >= significant {
			votes++
		} else if z < 1 && chance < sharpChance {
			votes--
		}
	}
	// Several columns with weak evidence can be significant together.
	return votes > 0 || sum > significant*math.Sqrt(scored)
}

// numbersOf returns the sorted values of the given numeric columns, with one slice for each column. If copied is true, it
// skips the copies of a row, whose values do not repeat by chance. Otherwise it keeps equal rows, because they show how
// often values repeat by chance in a table with few inputs.
func (s csvSource) numbersOf(ctx context.Context, columns []shard.Column, copied bool) ([][]float64, error) {
	values, seen := make([][]float64, len(columns)), map[uint64]bool{}
	var inputs columnSet
	var index map[string]int
	compared := 0
	err := s.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if index == nil {
			index = rows.Index()
			inputs, _ = inputsAndTargets(s.opts, rows)
		}
		if compared == maxComparedRows {
			return io.EOF
		}
		if copied {
			fingerprint := inputs.fingerprint(rows, ToFloat32)
			if seen[fingerprint] {
				return nil
			}
			seen[fingerprint] = true
		}
		compared++

		for i, c := range columns {
			if at, ok := index[c.Name]; ok {
				if v := cellOf(rows, at, core.ColNumber).Number; !math.IsNaN(v) {
					values[i] = append(values[i], v)
				}
			}
		}
		return nil
	})
	for _, column := range values {
		slices.Sort(column)
	}
	return values, err
}

// repeatedFraction returns the fraction of the sorted values that occur more than once. It estimates the probability
// that a value from an unrelated table occurs among them.
func repeatedFraction(sorted []float64) float64 {
	repeated := 0
	for i, v := range sorted {
		if i > 0 && sorted[i-1] == v || i+1 < len(sorted) && sorted[i+1] == v {
			repeated++
		}
	}
	return float64(repeated) / float64(max(len(sorted), 1))
}

// shiftedFraction returns the fraction of the quantiles that the sorted values still reproduce after a small shift. Like
// repeatedFraction it estimates the role of chance, but also for values that never repeat, such as serial numbers.
func shiftedFraction(quantiles, sorted []float64) float64 {
	values := slices.Compact(slices.Clone(sorted))
	if len(values) <= 4*neighbors {
		return 0
	}
	shift := values[len(values)/2+2*neighbors] - values[len(values)/2]
	for i := range values {
		values[i] += shift
	}
	found, tried := reproducedQuantiles(quantiles, values, true)
	return float64(found) / float64(max(tried, 1))
}

// reproducedQuantiles counts the quantiles that could have been computed from a subset of the values, which must be
// sorted and distinct. It also returns the number of quantiles that it tried.
//
// Of n values, quantile i has the interpolation weight ((n-1)*i mod steps) / steps. The model does not record n, so this
// function tries every remainder of n-1, and returns the best count. Rounded numbers often match simple weights such as
// 1/2 or 3/8 by chance, so these count only if withSimple is true.
func reproducedQuantiles(quantiles, values []float64, withSimple bool) (found, tried int) {
	steps := max(len(quantiles)-1, 1)
	counts := make([]int, steps)
	for i := 1; i < steps; i++ {
		q := quantiles[i]
		if q == quantiles[i-1] || q == quantiles[i+1] { // Any table has such a frequent value.
			continue
		}
		tried++

		at, exact := slices.BinarySearch(values, q)
		below, above := values[max(at-neighbors, 0):at], values[at:min(at+neighbors, len(values))]
		for remainder := range counts {
			weight := float64(remainder*i%steps) / float64(steps)
			interpolates := func(a float64) bool {
				return slices.ContainsFunc(above, func(b float64) bool { return a+float64((b-a)*weight) == q })
			}
			simple := 8*remainder*i%steps == 0
			if exact || (withSimple || !simple) && slices.ContainsFunc(below, interpolates) {
				counts[remainder]++
			}
		}
	}
	return slices.Max(counts), tried
}
