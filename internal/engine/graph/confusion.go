package graph

import "github.com/lockstep-ml/lockstep/internal/engine/metric"

// MaxConfused is the largest number of classes for which a confusion matrix is computed.
const MaxConfused = 1000

// Confusion is the confusion matrix of an evaluation. For every pair of classes, it counts how often a record of the
// first class was predicted as the second.
type Confusion struct {
	// Classes is the number of classes.
	Classes int
	// Weights is the confusion matrix, of size Classes×Classes. Row i and column j hold the total weight of the records
	// of class i that were predicted as class j. If records are unweighted, this is the number of such records.
	Weights []float64
}

// addConfusion adds the predictions in the rows [from, to) of b to the confusion matrix.
func addConfusion(c *Confusion, b *metric.Batch, from, to int) {
	for r := from; r < to; r++ {
		c.Weights[int(b.Classes[r])*c.Classes+b.Predicted(r)] += float64(b.Weight[r])
	}
}

// ClassRates holds the precision, recall and F1 score of one class.
type ClassRates struct {
	// Weight is the total weight of the records of the class.
	Weight float64
	// Precision is NaN if the class was never predicted. Recall is NaN if the class has no records. F1 is NaN if both
	// are NaN.
	Precision, Recall, F1 float64
}

// Rates returns the precision, recall and F1 score of a class.
func (c *Confusion) Rates(class int) ClassRates {
	n := metric.Counts{Correct: c.Weights[class*c.Classes+class]}
	for i := range c.Classes {
		n.Actual += c.Weights[class*c.Classes+i]
		n.Predicted += c.Weights[i*c.Classes+class]
	}
	return ClassRates{Weight: n.Actual, Precision: n.Precision(), Recall: n.Recall(), F1: n.F1()}
}
