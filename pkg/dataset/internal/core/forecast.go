package core

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Forecast says what a window of a series predicts.
type Forecast struct {
	// Key holds the values of the columns data.by, and Series the same with spaces between them.
	Key    []string
	Series string
	// FirstStep counts the rows from the end of the window to the first target. Steps rows are predicted.
	FirstStep, Steps int
	// Actual holds the targets and Naive the seasonal naive forecast, both as (Steps, target columns) in
	// the units of the file; a class is its index. What is not known is NaN.
	Actual, Naive []float64

	details forecastDetails
}

// forecastDetails is the part of a Forecast that programs do not see.
type forecastDetails struct {
	Last   []float64 // the naive forecast of each column
	Floors []float64 // of each column; nil if none has one
	Window int       // rows
	Clock  timeaxis.Clock
	Times  []timeaxis.Instant
}

// DetailsOf returns the details of a forecast.
func DetailsOf(f *Forecast) *forecastDetails { return &f.details }

// Time returns the time that row i of the forecast is for, from 0 to Steps-1: an ISO 8601 date, or a
// number. It is "" if the rows have no times, or if that of an irregular series is not known.
func (f *Forecast) Time(i int) string { return f.details.Clock.Format(f.details.Times[i]) }

// Floor returns the number below which a quantile of number i of Actual means 0. It is -Inf if the column
// is negative in the training rows or in the window. It is above 0 if the window has zeros, because a
// network only comes near them.
func (f *Forecast) Floor(i int) float64 {
	if floors := f.details.Floors; floors != nil {
		return floors[i%len(floors)]
	}
	return math.Inf(-1)
}

// naiveErrors measures the naive forecasts of series: that a target stays as it was last, and that it
// is as a season earlier. A model that is not better has learned nothing of use.
type naiveErrors struct {
	m              *shard.Manifest
	last, seasonal errorSums
	// The sums of the targets and of their squares are taken about the first, which keeps their digits.
	first, y, y2 float64
}

type errorSums struct{ n, right, absolute, squared float64 }

func (s *errorSums) add(d float64) {
	s.n++
	s.absolute += math.Abs(d)
	if s.squared += float64(d * d); d == 0 {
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

// metrics returns what was measured, as shard.Manifest.Naive, or nil.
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
	if measure("", e.last); e.m.Fit.Forecast != nil && e.m.Fit.Forecast.Season > 1 {
		measure(shard.SeasonalPrefix, e.seasonal)
	}
	return out
}

// The values of Series.Scaling.
const (
	ScalingAuto   = "auto"
	ScalingGlobal = "global"
	ScalingWindow = "window"
)

// AheadSuffix follows the name of a known column in shard.Forecast.Ahead.
const AheadSuffix = " ahead"
