package stats

import "slices"

const (
	// minInteraction is the squared z-score at which an interaction between two columns is significant. It is high
	// because many pairs are tested.
	minInteraction = 25
	// minOverChance is a second threshold that an interaction between two columns must reach to be significant. It is a
	// squared z-score like minInteraction, but is based on a more conservative estimate of the standard error.
	minOverChance = 9
	// maxIndicators limits how many of a column's tokens are tested for an interaction with another column.
	maxIndicators = 4
)

// Interactions tests whether two columns jointly predict a model's residuals better than each does alone. It works on a
// sample of the rows.
type Interactions struct {
	rows      []int
	residuals [][]float64 // indexed by residual vector, in the order of the calls to Add, and then by sampled row
}

// NewInteractions returns a test that deterministically samples about size rows from a table with the given number of
// rows.
func NewInteractions(rows, size int) *Interactions {
	in := new(Interactions)
	for row := range rows {
		if FingerprintWord(uint64(row))%uint64(rows) < uint64(size) {
			in.rows = append(in.rows, row)
		}
	}
	return in
}

// Add adds one vector of residuals to test against. The vector must cover all rows, not just the sampled ones.
func (in *Interactions) Add(residuals []float64) {
	in.residuals = append(in.residuals, pick(residuals, in.rows))
}

func pick[T any](all []T, rows []int) []T {
	picked := make([]T, len(rows))
	for i, row := range rows {
		picked[i] = all[row]
	}
	return picked
}

// Tokens holds the token ids of each sampled row. Every id is less than size.
type Tokens struct {
	rows [][]int32
	size int
}

// Tokens selects the sampled rows from a tokenized text column whose token ids are less than size.
func (in *Interactions) Tokens(rows [][]int32, size int) Tokens {
	return Tokens{pick(rows, in.rows), size}
}

// Groups selects the sampled rows from a category column, and represents each row's category as a single token.
func (in *Interactions) Groups(f Factor) Tokens {
	t := Tokens{size: f.Groups}
	for _, row := range in.rows {
		t.rows = append(t.rows, f.Of[row:row+1])
	}
	return t
}

// Ranks selects the sampled rows from a numeric column, and returns their ranks centered on 0.
func (in *Interactions) Ranks(numbers []float64) []float64 {
	return centered(Ranks(pick(numbers, in.rows)))
}

func centered(values []float64) []float64 { return Residuals(values, nil) }

// CountTokens returns how often each token id occurs in rows. All ids must be less than size.
func CountTokens(rows [][]int32, size int) []int {
	counts := make([]int, size)
	for _, row := range rows {
		for _, token := range row {
			counts[token]++
		}
	}
	return counts
}

// Indicators returns a mean-centered 0/1 vector for each of the few tokens that split the rows most evenly.
func (t Tokens) Indicators() (all [][]float64) {
	smaller := CountTokens(t.rows, t.size)
	for token, count := range smaller {
		smaller[token] = min(count, len(t.rows)-count)
	}

	for range min(maxIndicators, t.size) {
		token := slices.Index(smaller, slices.Max(smaller))
		if smaller[token] < minInteraction {
			break
		}
		smaller[token] = 0

		has := make([]float64, len(t.rows))
		for i, row := range t.rows {
			if slices.Contains(row, int32(token)) {
				has[i] = 1
			}
		}
		all = append(all, centered(has))
	}
	return all
}

// Explained tests for an interaction between a column of tokens and a numeric variable z, which has one value per
// sampled row. The product of a residual and z estimates the slope of the residuals along z. If the tokens predict that
// product, the effect of z depends on them. Explained returns the largest fraction of the product's variance that the
// tokens explain, over all residual vectors, or 0 if that is not significant.
//
// The tokens may also predict the residuals by themselves, and that effect shows up in the product whenever z is
// correlated with the tokens. The fraction that they explain of the residuals is therefore subtracted.
func (in *Interactions) Explained(t Tokens, z []float64) (fraction float64) {
	large := weightedSquare(z)
	products := make([]float64, len(z))
	for _, r := range in.residuals {
		for i := range r {
			products[i] = float64(r[i] * z[i])
		}

		// Guard against a false positive. If a rare class happens to be absent from the rows where z is large, the
		// products are just a small multiple of z, which the tokens may well predict. The explained variance must
		// therefore also exceed the variance that such rows would have by chance.
		y := centered(products)
		explained := t.explain(y)
		if explained*meanSquare(y)*float64(len(y)) >= minOverChance*meanSquare(r)*large {
			fraction = max(fraction, explained-t.explain(r))
		}
	}
	return fraction
}

// weightedSquare returns sum(v^4) / sum(v^2), which is the mean of the squared values with each square weighted by
// itself.
func weightedSquare(values []float64) float64 {
	var squares, fourths float64
	for _, v := range values {
		square := float64(v * v)
		squares += square
		fourths += float64(square * square)
	}
	if squares == 0 {
		return 0
	}
	return fourths / squares
}

func meanSquare(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += float64(v * v)
	}
	return sum / float64(len(values))
}

// ExplainedByBoth reports whether the combination of the categories a and b predicts some residual vector better than
// either category alone. The combination must explain at least the given additional fraction of the variance.
func (in *Interactions) ExplainedByBoth(a, b Tokens, fraction float64) bool {
	var both Tokens
	index := map[[2]int32][]int32{}
	for i := range in.rows {
		key := [2]int32{a.rows[i][0], b.rows[i][0]}
		if index[key] == nil {
			index[key] = []int32{int32(both.size)}
			both.size++
		}
		both.rows = append(both.rows, index[key])
	}
	return slices.ContainsFunc(in.residuals, func(r []float64) bool {
		spare := both.explain(r) - fraction
		return spare > 0 && spare > max(a.explain(r), b.explain(r))
	})
}

func (t Tokens) explain(y []float64) float64 {
	fraction, _ := Explained([][]float64{y}, t.rows, t.size)
	if fraction*float64(len(y)) < minInteraction {
		return 0
	}
	return fraction
}
