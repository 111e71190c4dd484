package timeaxis

import "slices"

// seasonality is the seasonal pattern of a history.
type seasonality struct {
	// effects[t%season] is the seasonal effect in row t. It is an amount that is added to the level. If relative is
	// true, that amount is given as a fraction of the level.
	effects  []float64
	relative bool
}

// unit returns the factor by which a change of the level is multiplied in row t. It is 1 for an additive pattern.
func (s seasonality) unit(t int) float64 {
	if s.relative {
		return 1 + s.effects[t%len(s.effects)]
	}
	return 1
}

func (s seasonality) remove(t int, v float64) float64 {
	if s.relative {
		return v / s.unit(t)
	}
	return v - s.effects[t%len(s.effects)]
}

func (s seasonality) restore(t int, level float64) float64 {
	if s.relative {
		return float64(level * s.unit(t))
	}
	return level + s.effects[t%len(s.effects)]
}

// minUnit is the smallest allowed multiplicative seasonal factor. Dividing by a smaller factor would amplify the noise
// in its rows too much.
const minUnit = 0.1

// seasonality estimates the seasonal pattern of h by classical decomposition. It prefers a multiplicative pattern if
// all values are positive, and otherwise uses an additive one. It returns a flat pattern if h is shorter than one and a
// half seasons. h must have no missing values.
func (h History) seasonality(season int) seasonality {
	if season < 2 || 2*len(h) < 3*season {
		return seasonality{effects: []float64{0}}
	}
	level, rest := h.movingAverage(season), make([]float64, len(h))
	if slices.Min(h) > 0 && slices.Min(level) > 0 {
		for t, v := range h {
			rest[t] = v/level[t] - 1
		}
		if effects := seasonalEffects(rest, season); 1+slices.Min(effects) >= minUnit {
			return seasonality{effects, true}
		}
	}
	for t, v := range h {
		rest[t] = v - level[t]
	}
	return seasonality{effects: seasonalEffects(rest, season)}
}

// movingAverage returns the centered moving average of h over one season. Near both ends, where the window does not
// fit, it extrapolates with the slope of the nearest season.
func (h History) movingAverage(season int) History {
	level, half := make(History, len(h)), season/2
	first, last := half, len(h)-1-half
	sum := 0.0
	for _, v := range h[:2*half] {
		sum += v
	}
	for t := first; t <= last; t++ {
		sum += h[t+half]
		level[t] = sum / float64(season)
		// With an even season, the window has one extra row, so its two end values get half weight.
		if season%2 == 0 {
			level[t] = (sum - float64((h[t-half]+h[t+half])/2)) / float64(season)
		}
		sum -= h[t-half]
	}
	span := min(season, last-first)
	before, after := (level[first+span]-level[first])/float64(season), (level[last]-level[last-span])/float64(season)
	for i := 1; i <= half; i++ {
		level[first-i], level[last+i] = level[first]-float64(float64(i)*before), level[last]+float64(float64(i)*after)
	}
	return level
}

// seasonalEffects returns the mean effect of each position in the season, given each row's deviation from the level of
// the series.
//
// The means discount older seasons, and are shrunk toward zero. seasonalEffects tries several amounts of discounting
// and shrinkage, and averages the results according to how well each predicts a season from the seasons before it.
func seasonalEffects(rest []float64, season int) []float64 {
	var candidates [][]float64
	var errors []float64
	for _, fade := range []float64{1, 0.85, 0.65, 0.4} {
		for _, shrink := range []float64{0, 0.3, 1.5, 6, 100} {
			sums, weights, squares := make([]float64, season), make([]float64, season), 0.0
			for values := range slices.Chunk(rest, season) {
				for i, v := range values {
					if weights[i] > 0 {
						e := v - sums[i]/(weights[i]+shrink)
						squares += float64(e * e)
					}
					sums[i], weights[i] = float64(fade*sums[i])+v, float64(fade*weights[i])+1
				}
			}
			for i := range sums {
				sums[i] /= weights[i] + shrink
			}
			candidates, errors = append(candidates, sums), append(errors, squares)
		}
	}
	effects := make(History, season)
	for k, w := range weigh(errors, make([]float64, len(errors)), float64(len(rest)-season)) {
		for i, effect := range candidates[k] {
			effects[i] += float64(w * effect)
		}
	}
	mean, _, _ := effects.Moments()
	for i := range effects {
		effects[i] -= mean
	}
	return effects
}
