package graph

import "github.com/lockstep-ml/lockstep/pkg/nn/internal/metric"

// MaxConfused is the largest number of classes for a Confusion.
const MaxConfused = 1000

// Confusion counts, for every pair of classes, how often an evaluation took one for the
// other.
type Confusion struct {
	// Classes is the number of classes.
	Classes int
	// Weights (Classes, Classes) holds, in row i and column j, the total weight of the
	// records of class i that were predicted as class j. Without weights that is their
	// number.
	Weights []float64
}

// addConfusion counts rows from to to, exclusive, of b.
func addConfusion(c *Confusion, b *metric.Batch, from, to int) {
	for r := from; r < to; r++ {
		c.Weights[int(b.Classes[r])*c.Classes+b.Predicted(r)] += float64(b.Weight[r])
	}
}

// ClassRates says how well one class was recognized.
type ClassRates struct {
	// Weight is the total weight of the records of the class.
	Weight float64
	// Precision is NaN if the class is never predicted, Recall if it has no records, and F1 if
	// both hold.
	Precision, Recall, F1 float64
}

// Rates returns the rates of a class.
func (c *Confusion) Rates(class int) ClassRates {
	n := metric.Counts{Correct: c.Weights[class*c.Classes+class]}
	for i := range c.Classes {
		n.Actual += c.Weights[class*c.Classes+i]
		n.Predicted += c.Weights[i*c.Classes+class]
	}
	return ClassRates{Weight: n.Actual, Precision: n.Precision(), Recall: n.Recall(), F1: n.F1()}
}
