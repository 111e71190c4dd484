package stats

import (
	"cmp"
	"slices"
)

// minErrors is the number of standard errors by which tokens must beat chance.
const minErrors = 3

// MinExplained returns the smallest fraction that Explained can find in some rows.
func MinExplained(rows int) float64 { return minErrors * minErrors / float64(rows) }

// Explained returns the fraction of the variance of residuals (response, row) that the tokens of the rows predict, or 0 if
// chance could do as well. It also returns the token that predicts most. Tokens are numbers below size.
//
// It uses progressive validation: an additive model of the tokens sees the rows in a fixed random order, and predicts each
// before it learns from it. So a token that occurs once explains nothing.
func Explained(residuals [][]float64, tokens [][]int32, size int) (fraction float64, best int32) {
	return explained(residuals, tokens, size, minErrors)
}

// MayExplain is a lenient test for classes whose few rows cannot convince Explained.
func MayExplain(residuals [][]float64, tokens [][]int32, size int) bool {
	fraction, _ := explained(residuals, tokens, size, minErrors/2.0)
	return fraction > 0
}

// explained requires the tokens to beat chance by two estimates of the standard error: by errors times the empirical one,
// and by minErrors times the one under independence, which holds for rare classes too.
func explained(residuals [][]float64, tokens [][]int32, size int, errors float64) (fraction float64, best int32) {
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
	if sum <= 0 || sum*sum/squares < errors*errors || fraction*float64(len(tokens)) < minErrors*minErrors {
		return 0, 0
	}
	return fraction, int32(slices.Index(v.credits, slices.Max(v.credits)))
}

// validation compares predictions with responses.
type validation struct {
	predicted, actual float64   // their sums of squares
	products, credits []float64 // the sums of their products, by row and by token
}

// add predicts and learns one response. Rows without tokens are predicted as 0.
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
