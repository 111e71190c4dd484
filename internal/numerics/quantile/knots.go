// Package quantile defines the quantile transform that both the table encoder and its ONNX export use.
//
// The input is a list of quantiles at equally spaced probabilities from 0 to 1. Their distinct values are called knots.
// The transform maps a number to a rank that is linear between two knots, and constant before the first knot and after
// the last. Finding the knots takes one pass over the quantiles.
package quantile

// Knots removes the duplicates from an ascending list of equally spaced quantiles. It returns the distinct values and
// the rank of each, from 0 to 1. A repeated value gets the mean of its ranks.
func Knots(quantiles []float64) (knots, ranks []float64) {
	first := 0
	for i, v := range quantiles {
		if i+1 == len(quantiles) || quantiles[i+1] != v {
			knots, ranks = append(knots, v), append(ranks, float64(first+i)/float64(2*max(len(quantiles)-1, 1)))
			first = i + 1
		}
	}
	return knots, ranks
}
