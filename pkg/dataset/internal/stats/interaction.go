package stats

import "slices"

const (
	// minInteraction is the square of the standard errors that an interaction needs. It is high because many are tested.
	minInteraction = 25
	// minOverChance is that square for a second, more cautious estimate of the standard error.
	minOverChance = 9
	// maxIndicators is the number of a column's tokens that are tested as partners.
	maxIndicators = 4
)

// Interactions tests whether two columns explain residuals together, on a sample of the rows.
type Interactions struct {
	rows      []int
	residuals [][]float64 // (response, sampled row)
}

// NewInteractions samples about size of some rows.
func NewInteractions(rows, size int) *Interactions {
	in := new(Interactions)
	for row := range rows {
		if FingerprintWord(uint64(row))%uint64(rows) < uint64(size) {
			in.rows = append(in.rows, row)
		}
	}
	return in
}

// Add adds the residuals of a response in all rows.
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

// Tokens holds the tokens of each sampled row, which are numbers below size.
type Tokens struct {
	rows [][]int32
	size int
}

// Tokens returns the sample of a text.
func (in *Interactions) Tokens(rows [][]int32, size int) Tokens {
	return Tokens{pick(rows, in.rows), size}
}

// Groups returns the sample of a category, with one token in each row.
func (in *Interactions) Groups(f Factor) Tokens {
	t := Tokens{size: f.Groups}
	for _, row := range in.rows {
		t.rows = append(t.rows, f.Of[row:row+1])
	}
	return t
}

// Ranks returns the centered ranks of the sample of some numbers.
func (in *Interactions) Ranks(numbers []float64) []float64 {
	return centered(Ranks(pick(numbers, in.rows)))
}

func centered(values []float64) []float64 { return Residuals(values, nil) }

// CountTokens returns how often each token below size occurs.
func CountTokens(rows [][]int32, size int) []int {
	counts := make([]int, size)
	for _, row := range rows {
		for _, token := range row {
			counts[token]++
		}
	}
	return counts
}

// Indicators returns centered indicators of the tokens that divide the rows most evenly.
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

// Explained returns the largest fraction of a response's product with z that the tokens predict, or 0 if chance could
// do as well. That product estimates the slope of the response along z. What they predict of the response
// alone is subtracted, because it shows in the product wherever z depends on the tokens.
func (in *Interactions) Explained(t Tokens, z []float64) (fraction float64) {
	large := weightedSquare(z)
	products := make([]float64, len(z))
	for _, r := range in.residuals {
		for i := range r {
			products[i] = float64(r[i] * z[i])
		}

		// If a rare class happens to miss the rows where z is large, the products are a small multiple of z, which tokens
		// may well predict. So the explained part must also stand out from the variance that chance gives such rows.
		y := centered(products)
		explained := t.explain(y)
		if explained*meanSquare(y)*float64(len(y)) >= minOverChance*meanSquare(r)*large {
			fraction = max(fraction, explained-t.explain(r))
		}
	}
	return fraction
}

// weightedSquare returns the mean of the squares, each weighted by itself.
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

// ExplainedByBoth reports whether the combinations of two categories predict a fraction more of a response than either does alone.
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
