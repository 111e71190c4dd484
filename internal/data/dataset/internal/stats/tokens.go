package stats

import (
	"cmp"
	"slices"
)

// minErrors is the z-score that the tokens' predictions must reach to count as better than chance.
const minErrors = 3

// MinExplained returns the smallest fraction of the variance that Explained can detect with the given number of rows.
func MinExplained(rows int) float64 { return minErrors * minErrors / float64(rows) }

// Explained measures how well the tokens in each row predict the residuals of a target. A target may be represented by
// several vectors, such as one per class, and residuals[v][row] is a row's residual in vector v. Explained returns the
// fraction of the variance explained, or 0 if that is not significant. It also returns the most predictive token. All
// token ids must be less than size.
//
// It uses progressive validation: an additive model of the tokens visits the rows in a fixed pseudo-random order, and
// predicts each row before learning from it. A token that occurs only once therefore explains nothing.
func Explained(residuals [][]float64, tokens [][]int32, size int) (fraction float64, best int32) {
	// The predictions must pass two significance tests. The first uses the empirical standard error. The second uses the
	// standard error under independence, which stays valid for rare classes.
	order := make([]uint64, len(tokens))
	for i := range order {
		order[i] = uint64(i)
	}
	slices.SortFunc(order, func(a, b uint64) int { return cmp.Compare(FingerprintWord(a), FingerprintWord(b)) })
	v := validation{products: make([]float64, len(tokens)), credits: make([]float64, size)}
	for _, y := range residuals {
		v.add(y, tokens, order)
	}
	var sum, squares float64
	for _, p := range v.products {
		sum, squares = sum+p, squares+float64(p*p)
	}
	fraction = sum * sum / (v.predicted * v.actual)
	if sum <= 0 || sum*sum/squares < minErrors*minErrors || fraction*float64(len(tokens)) < minErrors*minErrors {
		return 0, 0
	}
	return fraction, int32(slices.Index(v.credits, slices.Max(v.credits)))
}

// validation accumulates the sums needed to correlate the model's predictions with the true values.
type validation struct {
	predicted, actual float64 // sums of squares of the predictions and of the true values
	// products and credits both hold sums of the prediction times the true value. The first has one sum per row, and
	// the second has one per token.
	products, credits []float64
}

// add runs progressive validation for one vector of residuals, y: it predicts each row and then learns from it. A row
// without tokens is predicted as 0.
func (v *validation) add(y []float64, tokens [][]int32, order []uint64) {
	weights, seen := make([]float64, len(v.credits)), make([]float64, len(v.credits))
	for _, row := range order {
		var prediction, rates float64
		for _, t := range tokens[row] {
			prediction, rates = prediction+weights[t], rates+1/(seen[t]+3)
			v.credits[t] += float64(weights[t] * y[row])
		}
		for _, t := range tokens[row] {
			weights[t] += (y[row] - prediction) / (seen[t] + 3) / max(rates, 1)
			seen[t]++
		}
		v.products[row] += float64(prediction * y[row])
		v.predicted, v.actual = v.predicted+float64(prediction*prediction), v.actual+float64(y[row]*y[row])
	}
}
