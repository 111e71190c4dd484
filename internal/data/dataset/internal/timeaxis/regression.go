package timeaxis

import (
	"math"
	"slices"
)

const (
	effectSweeps = 8 // effectSweeps is the number of passes of coordinate descent.
	// minChanges is the minimum number of seasonal differences that is needed to distinguish an effect from noise.
	minChanges = 8
	// minEvidence is the squared t statistic below which an input's weight is set to zero. Above it, the weight is
	// shrunk toward zero, and less so as the evidence grows.
	minEvidence = 6
)

// SmoothWith is like [History.Smooth], but accounts for inputs that are known in advance, such as a promotion. It
// subtracts their estimated effect from the history before smoothing, and adds it back to the forecast. The effect is
// either nil, or a result of [History.Effect] whose last n values belong to the forecast steps.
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

// Without returns a copy of the history from which the given effect is subtracted, element by element. The effect may
// be longer than the history.
func (h History) Without(effect History) History {
	rest := slices.Clone(h)
	rest.add(-1, effect)
	return rest
}

// Effect estimates how much the inputs, such as a promotion, add to the target in each row. The inputs start at the
// same row as h, and may extend into the future. The result is as long as the inputs, and has a mean of zero over the
// rows of h.
//
// The estimate is a linear regression on seasonal differences. Differencing removes both the level and the seasonal
// pattern, so neither distorts the estimate.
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

// changes returns the seasonal differences x[t] - x[t-season], minus their mean. It skips each t for which h[t] or
// h[t-season] is missing.
func (h History) changes(x History, season int) (d History) {
	for t := season; t < len(h); t++ {
		if !math.IsNaN(h[t] + h[t-season]) {
			d = append(d, x[t]-x[t-season])
		}
	}
	return d.centered(len(d))
}

// centered subtracts the mean of the first n values from all values of h, in place, and returns h.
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

// add adds factor times x to h, in place.
func (h History) add(factor float64, x History) {
	for t := range h {
		h[t] += float64(factor * x[t])
	}
}
