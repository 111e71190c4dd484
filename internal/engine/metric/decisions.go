package metric

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Decisions holds the decision thresholds of an evaluation, and counts the labels that they select.
type Decisions struct {
	// Cutoffs becomes [Batch.Cutoffs].
	Cutoffs []float64
	// Labels is nil, or has one element for each label of a multi-label target.
	Labels []Counts
}

// Apply gives a batch the thresholds, and adds its rows to the counts of the labels.
func (d *Decisions) Apply(b *Batch, rows int) {
	b.Cutoffs = d.Cutoffs
	for i := range rows * len(d.Labels) {
		counts, weight := &d.Labels[i%b.Cols], float64(b.Weight[i/b.Cols])
		predicted, actual := b.Label(i)
		if predicted {
			counts.Predicted += weight
		}
		if actual {
			counts.Actual += weight
		}
		if predicted && actual {
			counts.Correct += weight
		}
	}
}

// Label reports whether element i of a multi-label batch, which is one label of one row, is predicted, and whether the
// row has that label.
func (b *Batch) Label(i int) (predicted, actual bool) {
	cutoff := 0.0
	if b.Cutoffs != nil {
		cutoff = b.Cutoffs[i%b.Cols]
	}
	return float64(b.Logits[i]) > cutoff, b.Y[i] > 0.5
}

// Cutoffs converts thresholds on probabilities to thresholds on logits. The results are the same on every machine.
func Cutoffs(probabilities ...float64) []float64 {
	logits := make([]float64, len(probabilities))
	for i, p := range probabilities {
		switch p {
		case 0:
			logits[i] = math.Inf(-1)
		case 1:
			logits[i] = math.Inf(1)
		default:
			logits[i] = detmath.Log(p / (1 - p))
		}
	}
	return logits
}

// Plus returns the counts of two labels together.
func (c Counts) Plus(other Counts) Counts {
	return Counts{Actual: c.Actual + other.Actual, Predicted: c.Predicted + other.Predicted, Correct: c.Correct + other.Correct}
}
