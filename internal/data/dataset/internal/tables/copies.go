package tables

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
)

// Rows with equal inputs are either copies, which a join or a repeated export has made, or separate observations that
// agree by chance. Copies must stay in one split, because a model can memorize them. Repeats by chance must not, because
// new rows will repeat the training rows just as often. These constants tell the two cases apart.
const (
	// minCopies is the fraction of repeated rows below which copies are left alone. They cannot raise the accuracy by more
	// than about that much.
	minCopies = 0.01
	// The repeats must exceed their expected number by one of these factors. Columns are rarely independent, as the
	// expectation assumes, so the factor is higher unless the repeats also have equal targets, as true copies do.
	marginIfEqualTargets = 2
	marginOtherwise      = 20
	// maxCountedColumns limits the columns from which the number of possible rows is estimated.
	maxCountedColumns = 256
)

// Copies describes the rows of a table that have equal inputs.
type Copies struct {
	Rare bool // Some rows repeat, but fewer than minCopies.
	Many bool // More rows repeat than that, and than chance explains.
	// Rounded is the rounding that finds the most rows which are equal only apart from noise. It is set even without such
	// rows if some numbers have more than six decimals, because a later export would hardly repeat all their digits.
	Rounded Rounding
}

// repeatCounter samples the rows of a table by their rounded inputs.
type repeatCounter struct {
	rounding                        Rounding
	ofInputs, ofExactInputs, ofRows stats.Sketch
	hasRounded                      bool // The rounding has changed some number.
}

func (c *repeatCounter) see(rows *tablefile.Rows, inputs, targets columnSet) {
	fingerprint := inputs.fingerprint(rows, c.rounding)
	c.ofInputs.Add(fingerprint)
	// Keep the high bits of the inputs' fingerprint, so that all sketches sample the same rows.
	if c.ofInputs.Counts[fingerprint] > 0 {
		c.ofRows.Add(fingerprint ^ targets.fingerprint(rows, c.rounding)>>32)
		exact := inputs.fingerprint(rows, NoRounding)
		c.ofExactInputs.Add(fingerprint ^ exact>>32)
		c.hasRounded = c.hasRounded || exact != fingerprint
	}
}

// merged returns the fraction of the rows that repeat another only because of the rounding.
func (c *repeatCounter) merged() float64 {
	return distinctFraction(&c.ofExactInputs) - distinctFraction(&c.ofInputs)
}

// FindCopies looks for rows with equal inputs.
func FindCopies(ctx context.Context, o *CSV, e *core.Env, whole core.Split) (Copies, error) {
	s := csvSource{WithDefaults(o), e, whole}
	var inputs, targets columnSet
	counter, toFloat32 := &repeatCounter{rounding: ToDecimals}, &repeatCounter{rounding: ToFloat32}
	rows := 0.0
	err := s.eachCounted(ctx, func(r *tablefile.Rows) error {
		if rows++; rows == 1 {
			inputs, targets = inputsAndTargets(s.opts, r)
		}
		counter.see(r, inputs, targets)
		toFloat32.see(r, inputs, targets)
		return nil
	})
	if toFloat32.merged() > counter.merged() {
		counter = toFloat32
	}

	distinct := float64(rows * distinctFraction(&counter.ofInputs))
	repeats := rows - distinct
	found := Copies{Rare: 0 < repeats && repeats < minCopies*rows}
	if counter.hasRounded {
		found.Rounded = counter.rounding
	}
	if err != nil || repeats < minCopies*rows || distinct < partition.FewDistinct {
		return found, err
	}

	margin := float64(marginIfEqualTargets)
	equalTargets := rows-float64(rows*distinctFraction(&counter.ofRows)) >= 0.95*repeats
	if !equalTargets {
		margin = marginOtherwise
	}
	if rows > partition.ManyRepeats*distinct && (!equalTargets || distinct < partition.ManyRepeats*partition.FewDistinct) {
		return found, nil
	}

	// Estimate the repeats among as many rows that are drawn at random from all possible rows. The estimate grows like
	// the number of pairs while repeats are rare, and approaches the number of rows when they are common.
	possible, err := s.possibleRows(ctx, inputs[:min(len(inputs), maxCountedColumns)], rows)
	expected := rows * rows / (rows + possible + possible)
	found.Many = repeats > margin*expected
	return found, err
}

// distinctFraction returns the number of distinct fingerprints in a sketch, divided by the number of all.
func distinctFraction(s *stats.Sketch) float64 {
	var all int64
	for _, n := range s.Counts {
		all += n
	}
	return float64(len(s.Counts)) / float64(max(all, 1))
}

// possibleRows estimates how many equally likely rows the columns could form if they were independent. That is the
// inverse of the probability that two rows agree in all columns.
func (s csvSource) possibleRows(ctx context.Context, columns columnSet, rows float64) (float64, error) {
	unlimited := 1e6 * rows // With this many possible rows, none repeats by chance.
	if slices.ContainsFunc(columns, func(c typedColumn) bool {
		return c.kind == core.ColText || c.kind == core.ColImage || c.kind == core.ColVector
	}) {
		return unlimited, nil
	}

	values := make([]stats.Sketch, len(columns))
	err := s.eachCounted(ctx, func(r *tablefile.Rows) error {
		for i, c := range columns {
			values[i].Add(cellOf(r, c.at, c.kind).Print)
		}
		return nil
	})

	possible := 1.0
	for i := range values {
		possible = min(possible/agreement(&values[i], rows), unlimited)
	}
	return possible, err
}

// agreement returns the probability that two of the given number of rows have the same value, from a sketch of their
// values. It is an underestimate if the sketch has dropped values.
func agreement(values *stats.Sketch, rows float64) float64 {
	var pairs int64
	for _, n := range values.Counts {
		pairs += n * n
	}
	return float64(max(pairs, 1)) / (rows * rows)
}
