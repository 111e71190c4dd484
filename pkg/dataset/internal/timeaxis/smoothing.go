package timeaxis

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Smoothed is the statistical forecast of one step, and what helps a network to correct it. All are in
// the units of the history.
type Smoothed struct {
	// Mean is the average of the Theta method and of exponential smoothing with a damped trend.
	Mean float64
	// Drift and Trend are the growth up to the step, by the slope of the whole history and by the recent one.
	Drift, Trend float64
	// ToMedian leads from Mean to the median of the recent values.
	ToMedian float64
	// Deviation is the standard deviation of the error of Mean.
	Deviation float64
}

// SmoothedRows returns the number of rows that Smooth should get: enough to learn a season from.
func SmoothedRows(season int) int { return max(256, 6*season) }

// Smooth forecasts the steps 1 to n after a history; it returns nil if all values are missing.
//
// It takes out the season, and runs a fixed set of exponential smoothing filters over the rest. Instead
// of optimizing their parameters, it averages the filters by the likelihood of their one-step errors.
// That costs about 50 updates per row, and is steadier on short histories.
func (h History) Smooth(season, n int) []Smoothed {
	if h = h.filled(season); len(h) == 0 {
		return nil
	}
	pattern := h.seasonality(season)
	adjusted := make(History, len(h))
	for t, v := range h {
		adjusted[t] = pattern.remove(t, v)
	}
	filters := adjusted.runFilters()
	simple, all := likelihoods(filters[:len(levelRates)], len(h)), likelihoods(filters, len(h))
	var level, lag float64 // of simple smoothing, which trails a trend by lag rows
	for i, w := range simple {
		level += float64(w * filters[i].level)
		lag += float64(w * min(1/filters[i].alpha-1, float64(len(h))/2))
	}
	slope, recent := adjusted.slope(), max(2*season, 24)
	median, sparse := adjusted.recentMedian(recent), h.recentMedian(recent) == 0
	steps := make([]Smoothed, n)
	for i := range steps {
		var damped, variance float64
		for k, w := range all {
			f := &filters[k]
			damped, variance = damped+float64(w*f.advance()), variance+float64(w*f.variance)
		}
		t, drift := len(h)+i, float64(slope*(float64(i+1)+lag))
		mean, unit := float64((level+float64(drift/2)+damped)/2), pattern.unit(t)
		s := Smoothed{Mean: pattern.restore(t, mean), Drift: unit * drift, Trend: unit * (damped - level),
			ToMedian: unit * (median - mean), Deviation: unit * math.Sqrt(variance)}
		if sparse {
			s.ToMedian = -s.Mean
		}
		steps[i] = s
	}
	return steps
}

// filled returns a copy that begins with the first value. Later missing values repeat the last season,
// or the last value.
func (h History) filled(season int) History {
	first := slices.IndexFunc(h, func(v float64) bool { return !math.IsNaN(v) })
	if first < 0 {
		return nil
	}
	h = slices.Clone(h[first:])
	for t, v := range h {
		if math.IsNaN(v) && t >= season {
			h[t] = h[t-season]
		} else if math.IsNaN(v) {
			h[t] = h[t-1]
		}
	}
	return h
}

// slope returns that of the least-squares line. No value may be missing.
func (h History) slope() float64 {
	var xy, xx float64
	for t, v := range h {
		x := float64(2*t-len(h)+1) * 0.5
		xy, xx = xy+float64(x*(v-h[0])), xx+float64(x*x)
	}
	return xy / max(xx, 0.5)
}

// recentMedian returns the median of the last n values.
func (h History) recentMedian(n int) float64 {
	last := slices.Clone(h[max(len(h)-n, 0):])
	slices.Sort(last)
	return (last[len(last)/2] + last[(len(last)-1)/2]) / 2
}

// filter is exponential smoothing with a damped trend, ETS(A,Ad,N). Without beta and phi it is simple smoothing.
type filter struct {
	alpha, beta, phi float64
	level, trend     float64
	errors           float64 // the sum of the squared one-step errors, of which older ones fade
	// variance is that of the error of the latest forecast, and step that of one step. gain is what an
	// error adds to that forecast through the trend.
	variance, step, gain float64
}

// The parameters of the filters: each alpha alone, and with each beta/alpha and phi.
var (
	levelRates = [...]float64{0.03, 0.1, 0.2, 0.35, 0.55, 0.8, 1}
	trendRates = [...][2]float64{{0.02, 0.99}, {0.1, 0.95}, {0.3, 0.9}, {0.7, 0.85}}
)

const (
	memory          = 0.99 // the factor by which an error fades with each row
	trendRows       = 40   // from which the trend starts
	trendParameters = 2    // the penalty of a trend, as in AIC
)

// effectiveRows returns the sum of the weights of the errors of n rows.
func effectiveRows(n int) float64 {
	return (1 - detmath.Exp(float64(float64(n)*detmath.Log(memory)))) / (1 - memory)
}

// runFilters returns all filters at the end of a history, those of simple smoothing first.
func (h History) runFilters() []filter {
	filters := make([]filter, len(levelRates)*(1+len(trendRates)))
	for i, alpha := range levelRates {
		start := h[:min(int(1/alpha), len(h))]
		mean, _, _ := start.Moments()
		slope := h[:min(trendRows, len(h))].slope()
		filters[i] = filter{alpha: alpha, level: mean}
		for k, r := range trendRates {
			filters[(k+1)*len(levelRates)+i] = filter{alpha: alpha, beta: alpha * r[0], phi: r[1],
				level: mean - float64(slope*float64(len(start)+1)*0.5), trend: slope}
		}
	}
	for _, v := range h {
		for i := range filters {
			f := &filters[i]
			trend := float64(f.phi * f.trend)
			e := v - f.level - trend
			f.level, f.trend = f.level+trend+float64(f.alpha*e), trend+float64(f.beta*e)
			f.errors = float64(memory*f.errors) + float64(e*e)
		}
	}
	rows := max(effectiveRows(len(h))-1, 1)
	for i := range filters {
		filters[i].step = filters[i].errors / rows
	}
	return filters
}

// advance returns the forecast of the next step, and updates its variance.
func (f *filter) advance() float64 {
	if f.variance == 0 {
		f.variance = f.step
	} else {
		f.gain = float64(f.phi * (f.gain + f.beta))
		f.variance += float64(f.step * float64((f.alpha+f.gain)*(f.alpha+f.gain)))
	}
	f.trend = float64(f.phi * f.trend)
	f.level += f.trend
	return f.level
}

// likelihoods returns the weights of filters that have seen n rows. A trend must pay for its parameters.
func likelihoods(filters []filter, n int) []float64 {
	errors, penalties := make([]float64, len(filters)), make([]float64, len(filters))
	for i, f := range filters {
		if errors[i] = f.errors; f.beta > 0 {
			penalties[i] = trendParameters
		}
	}
	return weigh(errors, penalties, effectiveRows(n))
}

// weigh turns sums of n squared errors into weights that add up to 1: their Gaussian likelihoods, each
// divided by the exponential of a penalty.
func weigh(errors, penalties []float64, n float64) []float64 {
	weights, least, sum := make([]float64, len(errors)), slices.Min(errors), 0.0
	for i, e := range errors {
		if e == least {
			weights[i] = detmath.Exp(-penalties[i])
		} else if ratio := least / e; ratio > 0 {
			weights[i] = detmath.Exp(float64(float64(n/2)*detmath.Log(ratio)) - penalties[i])
		}
		sum += weights[i]
	}
	for i := range weights {
		weights[i] /= sum
	}
	return weights
}
