package timeaxis

import (
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// Smoothed is the statistical forecast for one step, along with features that help a neural network to correct it. All
// fields are in the units of the history.
type Smoothed struct {
	// Mean is the average of the Theta method and of exponential smoothing with a damped trend.
	Mean float64
	// Drift is the growth up to this step according to the slope of the whole history. Trend is the growth according to
	// the recent slope.
	Drift, Trend float64
	// ToMedian is the median of the recent values minus Mean.
	ToMedian float64
	// Deviation is the standard deviation of the error of Mean.
	Deviation float64
}

// SmoothedRows returns how many rows of history a caller should pass to Smooth, so that it can estimate a season of the
// given length.
func SmoothedRows(season int) int { return max(256, 6*season) }

// Smooth forecasts the n steps that follow the history. It returns nil if all values are missing.
//
// It removes the seasonal pattern, and runs a fixed set of exponential smoothing filters over the remainder. Instead of
// optimizing the filters' parameters, it averages the filters, weighted by the likelihood of their one-step errors.
// That costs about 50 updates per row, and is more stable on short histories.
func (h History) Smooth(season, n int) []Smoothed {
	h = h.filled(season)
	if len(h) == 0 {
		return nil
	}
	pattern := h.seasonality(season)
	adjusted := make(History, len(h))
	for t, v := range h {
		adjusted[t] = pattern.remove(t, v)
	}
	filters := adjusted.runFilters()
	simple, all := likelihoods(filters[:len(levelRates)], len(h)), likelihoods(filters, len(h))
	// level is the result of simple exponential smoothing. It trails behind a linear trend, and lag is that delay in
	// rows.
	var level, lag float64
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

// filled returns a copy of h without missing values. It drops leading missing values. It replaces each later one with
// the value of one season earlier or, within the first season, with the previous value.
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

// slope returns the slope of the least-squares line through h. h must have no missing values.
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

// filter is an exponential smoothing model with a damped trend, known as ETS(A,Ad,N). If beta and phi are zero, it is
// simple exponential smoothing.
type filter struct {
	alpha, beta, phi float64
	level, trend     float64
	errors           float64 // errors is the sum of the squared one-step errors, with older errors discounted exponentially.
	// variance is the error variance of the latest forecast, and step is the error variance of a one-step forecast.
	// gain is the factor by which an error carries into the latest forecast through the trend.
	variance, step, gain float64
}

// These tables define the parameters of the filters. Each alpha in levelRates is used once without a trend, and once
// with each pair {beta/alpha, phi} in trendRates.
var (
	levelRates = [...]float64{0.03, 0.1, 0.2, 0.35, 0.55, 0.8, 1}
	trendRates = [...][2]float64{{0.02, 0.99}, {0.1, 0.95}, {0.3, 0.9}, {0.7, 0.85}}
)

const (
	memory          = 0.99 // memory is the factor by which past errors are discounted with each row.
	trendRows       = 40   // trendRows is the number of leading rows from which the initial trend is estimated.
	trendParameters = 2    // trendParameters is the penalty for the extra parameters of a filter with a trend, as in AIC.
)

// effectiveRows returns the effective sample size of n rows, which is the sum of their weights. The newest row has the
// weight 1, and each step back in time multiplies the weight by the constant "memory".
func effectiveRows(n int) float64 {
	return (1 - detmath.Exp(float64(float64(n)*detmath.Log(memory)))) / (1 - memory)
}

// runFilters runs every filter over h, and returns the filters in their final states. The filters without a trend come
// first.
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

// likelihoods returns the averaging weights of filters that have processed n rows. Filters with a trend are penalized
// for their extra parameters.
func likelihoods(filters []filter, n int) []float64 {
	errors, penalties := make([]float64, len(filters)), make([]float64, len(filters))
	for i, f := range filters {
		errors[i] = f.errors
		if f.beta > 0 {
			penalties[i] = trendParameters
		}
	}
	return weigh(errors, penalties, effectiveRows(n))
}

// weigh converts each model's sum of n squared errors into a weight. Weight i is proportional to the model's Gaussian
// likelihood times exp(-penalties[i]). The weights sum to 1.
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
