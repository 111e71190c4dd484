package metric

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/domain/entity"
)

// Entities is the entity-level precision, recall or F1 score for sequence tagging. As in seqeval, it is micro-averaged,
// and is 0 where the formula would divide by 0. Rows with weight 0 are skipped, and all other rows count equally.
//
// The statistics are the number of words and the [Counts] of entities. They are integers, so their sums are exact.
type Entities struct {
	Tags []entity.Tag // Tags maps each class index to its tag.
	Of   func(Counts) float64
}

// Size implements Metric.
func (Entities) Size() int { return 4 }

// Add implements [Metric]. The range of rows must start and end at record boundaries.
func (m Entities) Add(stats []float64, b *Batch, from, to int) {
	var c entity.Counter
	next, _ := slices.BinarySearch(b.Offsets, from)
	for r := from; r < to; r++ {
		for ; b.Offsets[next] == r; next++ {
			c.End()
		}
		if b.Weight[r] != 0 {
			c.Add(m.Tags[b.Classes[r]], m.Tags[b.Predicted(r)])
			stats[0]++
		}
	}
	c.End()
	stats[1] += float64(c.Actual)
	stats[2] += float64(c.Predicted)
	stats[3] += float64(c.Correct)
}

// Value implements Metric.
func (m Entities) Value(stats []float64) float64 {
	switch {
	case stats[0] == 0:
		return math.NaN()
	case stats[3] == 0:
		return 0
	}
	return m.Of(Counts{Actual: stats[1], Predicted: stats[2], Correct: stats[3]})
}
