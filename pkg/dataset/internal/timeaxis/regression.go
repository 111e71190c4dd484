package timeaxis

import (
	"math"
	"slices"
)

const (
	effectSweeps = 8 // of coordinate descent
	minChanges   = 8 // fewer do not tell an effect from noise
	// minEvidence is the squared t statistic below which an input has no effect. Above it, effects shrink less and less.
	minEvidence = 6
)

// SmoothWith is Smooth with an Effect that ends with the n steps, or nil. That is taken out of the history, and
// added to the forecast.
func (h History) SmoothWith(effect History, season, n int) []Smoothed {
	if effect == nil {
		return h.Smooth(season, n)
	}
	effect = effect[len(effect)-n-len(h):]
	steps := h.Without(effect).Smooth(season, n)
	for i := range steps {
		steps[i].Mean += effect[len(h)+i]
	}
	return steps
}

// Without returns a copy from which the first values of an effect are subtracted.
func (h History) Without(effect History) History {
	rest := slices.Clone(h)
	rest.add(-1, effect)
	return rest
}

// Effect returns what some inputs add to each of their rows, which begin with those of the history and may go on. Its
// mean over the history is 0. It is a linear regression on the changes since a season earlier, in which neither the
// level nor the season has a part.
func (h History) Effect(inputs []History, season int) History {
	rest, changes := h.changes(h, season), make([]History, len(inputs))
	for k, input := range inputs {
		changes[k] = h.changes(input, season)
	}
	weights := make([]float64, len(inputs))
	for range effectSweeps {
		for k, x := range changes {
			xx, xy := x.dot(x), x.dot(rest)
			if xx == 0 || len(rest) < minChanges {
				continue
			}
			weight := weights[k] + xy/xx
			noise := minEvidence * max(rest.dot(rest)-float64(xy*xy/xx), 0) / float64(len(rest)-2)
			if explained := float64(weight * weight * xx); explained > noise {
				weight = float64(weight * (1 - noise/explained))
			} else {
				weight = 0
			}
			rest.add(weights[k]-weight, x)
			weights[k] = weight
		}
	}
	effect := make(History, len(inputs[0]))
	for k, input := range inputs {
		effect.add(weights[k], input)
	}
	return effect.centered(len(h))
}

// changes returns the centered differences of x to a season earlier, for the rows in which h has both values.
func (h History) changes(x History, season int) (d History) {
	for t := season; t < len(h); t++ {
		if !math.IsNaN(h[t] + h[t-season]) {
			d = append(d, x[t]-x[t-season])
		}
	}
	return d.centered(len(d))
}

// centered subtracts the mean of the first n values, in place.
func (h History) centered(n int) History {
	mean, _, _ := h[:n].Moments()
	for t := range h {
		h[t] -= mean
	}
	return h
}

func (h History) dot(x History) (sum float64) {
	for t, v := range h {
		sum += float64(v * x[t])
	}
	return sum
}

// add adds a multiple of x, in place.
func (h History) add(factor float64, x History) {
	for t := range h {
		h[t] += float64(factor * x[t])
	}
}
