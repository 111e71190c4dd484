package stats

import (
	"math"
	"slices"
)

// Factor assigns each row to a group, such as the row's category or the quantile bin of its number.
type Factor struct {
	Of     []int32 // the group of each row
	Groups int
}

// Ranks returns the rank of each number, defined as the count of smaller numbers. NaN ranks below all other values.
func Ranks(numbers []float64) []float64 {
	sorted, ranks := slices.Sorted(slices.Values(numbers)), make([]float64, len(numbers))
	for i, v := range numbers {
		rank, _ := slices.BinarySearch(sorted, v)
		ranks[i] = float64(rank)
	}
	return ranks
}

// Bins groups numbers into between 4 and 64 quantile bins, aiming for at least 30 rows per bin. NaN values form an
// additional group.
func Bins(numbers []float64) Factor {
	bins := min(max(len(numbers)/30, 4), 64)
	f := Factor{Of: make([]int32, len(numbers)), Groups: bins + 1}
	for i, rank := range Ranks(numbers) {
		if !math.IsNaN(numbers[i]) {
			f.Of[i] = int32(1 + int(rank)*bins/len(numbers))
		}
	}
	return f
}

// moments holds the count of a group's values, and the sums of their first, second and fourth powers.
type moments struct{ n, s1, s2, s4 float64 }

// moments returns the moments of each group, and the mean square of all values.
func (f Factor) moments(values []float64) (groups []moments, variance float64) {
	groups = make([]moments, f.Groups)
	for i, v := range values {
		g, square := &groups[f.Of[i]], float64(v*v)
		g.n, g.s1, g.s2, g.s4 = g.n+1, g.s1+v, g.s2+square, g.s4+float64(square*square)
		variance += square
	}
	return groups, variance / float64(len(values))
}

// Residuals fits an additive model of the factors to y by backfitting, and returns the residuals. To avoid overfitting,
// it applies a factor only if that factor explains twice as much variance as it would by chance.
func Residuals(y []float64, factors []Factor) []float64 {
	r, mean := slices.Clone(y), 0.0
	for _, v := range y {
		mean += v
	}
	for i := range r {
		r[i] -= mean / float64(len(y))
	}
	for range 4 {
		for _, f := range factors {
			groups, variance := f.moments(r)
			explained, chance := 0.0, 0.0
			for _, g := range groups {
				if g.n > 0 {
					explained, chance = explained+g.s1*g.s1/g.n, chance+variance
				}
			}
			for i := 0; explained > 2*chance && i < len(r); i++ {
				r[i] -= groups[f.Of[i]].s1 / groups[f.Of[i]].n
			}
		}
	}
	return r
}

// RSquared returns the fraction of the variance of y that is explained by a model with the given residuals. It returns
// 0 if y is constant.
func RSquared(y, residuals []float64) float64 {
	variance := meanSquare(centered(y))
	if variance == 0 {
		return 0
	}
	return 1 - meanSquare(residuals)/variance
}

// Explains reports whether residuals within the same group are more similar than they would be by chance. That is the
// case if the sum of their pairwise products exceeds 2.5 standard errors, or if the mean of any single group exceeds
// about 4.5 standard errors.
func (f Factor) Explains(residuals []float64) bool {
	groups, variance := f.moments(residuals)
	var products, spread float64
	for _, g := range groups {
		square := float64(g.s1 * g.s1)
		if square > 20*max(g.s2, g.n*variance) {
			return true
		}
		w := 1 / (g.n + 10) // Down-weight large groups, so that a few of them do not drown out the others.
		products += float64(w * (square - g.s2))
		spread += float64(2 * w * w * (float64(g.s2*g.s2) - g.s4))
	}
	return products > 2.5*math.Sqrt(spread)
}
