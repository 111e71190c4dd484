package core

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Forecast describes the future rows that are to be predicted from one input window of a time series.
type Forecast struct {
	// Key identifies the series by its values in the columns that data.by lists. Series contains the same values,
	// joined by spaces.
	Key    []string
	Series string
	// FirstStep is the distance in rows from the end of the input window to the first predicted row. Steps is the
	// number of predicted rows.
	FirstStep, Steps int
	// Actual holds the true targets, and Naive holds the seasonal naive forecast. Both have the shape (Steps, target
	// columns) and use the units of the file. A class is stored as its index, and an unknown value as NaN.
	Actual, Naive []float64

	details forecastDetails
}

// forecastDetails holds the fields of a Forecast that are not part of the public API.
type forecastDetails struct {
	Last   []float64 // the last known value of each target column
	Floors []float64 // Forecast.Floor of each target column, or nil if no column has a floor
	Window int       // the length of the input window, in rows
	Clock  timeaxis.Clock
	Times  []timeaxis.Instant
}

// DetailsOf returns the unexported fields of a forecast, for use by other internal packages.
func DetailsOf(f *Forecast) *forecastDetails { return &f.details }

// Time returns the time of predicted row i, where 0 <= i < Steps, as an ISO 8601 date or a number. It returns "" if the
// rows have no times, or if the series is irregular and the time of that row is unknown.
func (f *Forecast) Time(i int) string { return f.details.Clock.Format(f.details.Times[i]) }

// Floor returns the threshold below which a predicted quantile of Actual[i] should be treated as 0. It returns -Inf if
// the column has negative values in the training rows or in the input window. If the window contains zeros, the
// threshold is slightly above 0, because a network's output only approaches zero.
func (f *Forecast) Floor(i int) float64 {
	if floors := f.details.Floors; floors != nil {
		return floors[i%len(floors)]
	}
	return math.Inf(-1)
}

// naiveErrors accumulates the errors of two baseline forecasts. The naive forecast repeats the last known value, and
// the seasonal naive forecast repeats the value from one season earlier. A model that does not beat them has learned
// nothing useful.
type naiveErrors struct {
	m              *shard.Manifest
	last, seasonal errorSums
	// y and y2 are the sum and the sum of squares of the target values. To avoid a loss of precision, the first target
	// value is subtracted from each value before it is added.
	first, y, y2 float64
}

type errorSums struct{ n, right, absolute, squared float64 }

func (s *errorSums) add(d float64) {
	s.n++
	s.absolute += math.Abs(d)
	s.squared += float64(d * d)
	if d == 0 {
		s.right++
	}
}

func (e *naiveErrors) add(f *Forecast) {
	for i, y := range f.Actual {
		d := f.details.Last[i%len(f.details.Last)] - y
		if math.IsNaN(d) {
			continue
		}
		if e.last.n == 0 {
			e.first = y
		}
		e.last.add(d)
		e.seasonal.add(f.Naive[i] - y)
		e.y += y - e.first
		e.y2 += float64((y - e.first) * (y - e.first))
	}
}

// metrics returns the accumulated metrics in the form of shard.Manifest.Naive, or nil if no target was measured.
func (e *naiveErrors) metrics() map[string]float64 {
	n := e.last.n
	if n == 0 {
		return nil
	}
	if len(e.m.Fit.Target) == 0 {
		return map[string]float64{"accuracy": e.last.right / n}
	}
	out := map[string]float64{}
	measure := func(prefix string, s errorSums) {
		out[prefix+"mae"], out[prefix+"rmse"] = s.absolute/n, math.Sqrt(s.squared/n)
		if spread := e.y2 - float64(e.y*e.y)/n; spread > 0 && len(e.m.Fit.Target) == 1 {
			out[prefix+"r2"] = 1 - s.squared/spread
		}
	}
	measure("", e.last)
	if e.m.Fit.Forecast != nil && e.m.Fit.Forecast.Season > 1 {
		measure(shard.SeasonalPrefix, e.seasonal)
	}
	return out
}

// These are the valid values of the option Series.Scaling.
const (
	ScalingAuto   = "auto"
	ScalingGlobal = "global"
	ScalingWindow = "window"
)

// AheadSuffix is the suffix in the names of features that hold a column's future values, which are known in advance.
// Such a feature is listed in shard.Forecast.Ahead under the column's name plus this suffix.
const AheadSuffix = " ahead"
