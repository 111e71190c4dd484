package model

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

// ForecastStep is the forecast for one time step of a series.
type ForecastStep struct {
	// Step counts the rows from the end of the window. Time is as dataset.Forecast.Time gives it.
	Step int
	Time string
	// Columns are in the order of Output.Columns. There are none for a target of classes.
	Columns []ForecastValue
}

// ForecastValue is the forecast of one column, in the units of the data.
type ForecastValue struct {
	// Value is the point forecast: of quantiles, the one nearest to the median.
	Value float64
	// Quantiles are the values at the levels of Output.Quantiles, ascending; nil without any.
	Quantiles []float64
	// Actual is the value in the file and Naive the seasonal naive forecast; NaN if they are not known.
	Actual, Naive float64
	// Mean is the expected value, or NaN unless the model predicts it beside the quantiles. Unlike
	// medians, means can be added up over steps and series.
	Mean float64
}

// clip sets to 0 what is predicted below the floor of its target; a small mean stays. f may be nil.
func (o *OutputPrediction) clip(f *dataset.Forecast) {
	levels := max(len(o.Quantiles), 1)
	if f == nil || len(o.Values) != levels*len(f.Actual) {
		return
	}
	for i, v := range o.Values {
		if floor := f.Floor(i / levels); v < floor && (v < 0 || o.Quantiles != nil) {
			o.Values[i] = 0
		}
	}
	for i, v := range o.Means {
		o.Means[i] = max(v, min(f.Floor(i), 0))
	}
}

// Steps returns the prediction of a series row by row, or nil for other predictions.
func (p *Prediction) Steps() []ForecastStep {
	f := p.Forecast
	if f == nil || f.Steps == 0 {
		return nil
	}
	levels, middle := max(len(p.Quantiles), 1), 0
	for i, level := range p.Quantiles {
		if math.Abs(level-0.5) < math.Abs(p.Quantiles[middle]-0.5) {
			middle = i
		}
	}
	steps := make([]ForecastStep, f.Steps)
	for i := range steps {
		steps[i] = ForecastStep{Step: f.FirstStep + i, Time: f.Time(i)}
	}
	if len(p.Values) != levels*len(f.Actual) {
		return steps
	}
	values := make([]ForecastValue, len(f.Actual))
	for i := range values {
		if values[i] = (ForecastValue{Value: p.Values[i*levels+middle], Actual: f.Actual[i], Naive: f.Naive[i], Mean: math.NaN()}); p.Quantiles != nil {
			values[i].Quantiles = p.Values[i*levels:][:levels]
		}
		if p.Means != nil {
			values[i].Mean = p.Means[i]
		}
	}
	for i, columns := 0, len(values)/f.Steps; i < f.Steps; i++ {
		steps[i].Columns = values[i*columns:][:columns]
	}
	return steps
}

// ForecastsNumbers reports whether the model predicts numeric columns of series.
func (m *Model) ForecastsNumbers() bool {
	_, series := m.parts.Job.Data.Options.(*dataset.Series)
	return series && len(m.heads[0].Columns) > 0 && !m.parts.Plan.Drawn()
}

// SeriesError holds the errors of the forecasts of one column of one series, in the units of the data.
type SeriesError struct {
	// Series is as in dataset.Forecast.
	Series, Column string
	// Values is the number of forecasts that were compared with the file, over all windows and steps.
	Values    int64
	RMSE, MAE float64
	// NaiveRMSE and NaiveMAE are those of the seasonal naive forecast.
	NaiveRMSE, NaiveMAE float64
	// Coverage is the fraction of the values between the lowest and the highest quantile; NaN with fewer than two.
	Coverage float64
}

// Ratio returns the RMSE relative to that of the seasonal naive forecast: below 1, the model is better.
func (e SeriesError) Ratio() float64 { return e.RMSE / e.NaiveRMSE }

// add adds a forecast to the sums, which finish turns into means.
func (e *SeriesError) add(v ForecastValue) {
	d, naive := v.Value-v.Actual, v.Naive-v.Actual
	if math.IsNaN(naive) {
		return
	}
	e.Values++
	e.RMSE, e.MAE = e.RMSE+float64(d*d), e.MAE+math.Abs(d)
	e.NaiveRMSE, e.NaiveMAE = e.NaiveRMSE+float64(naive*naive), e.NaiveMAE+math.Abs(naive)
	if q := v.Quantiles; len(q) < 2 {
		e.Coverage = math.NaN()
	} else if q[0] <= v.Actual && v.Actual <= q[len(q)-1] {
		e.Coverage++
	}
}

func (e *SeriesError) finish() {
	n := float64(e.Values)
	e.RMSE, e.MAE, e.NaiveRMSE, e.NaiveMAE, e.Coverage = math.Sqrt(e.RMSE/n), e.MAE/n, math.Sqrt(e.NaiveRMSE/n), e.NaiveMAE/n, e.Coverage/n
}

// Season returns the rows that the seasonal naive forecast looks back; 1 is the last value.
func (m *Model) Season() int {
	if f := m.parts.Data.Fit.Forecast; f != nil {
		return max(f.Season, 1)
	}
	return 1
}

// SeriesErrors measures a model that ForecastsNumbers on labelled records, for each series and target
// column. The worst Ratio comes first.
func (m *Model) SeriesErrors(ctx context.Context, s *dataset.Stream) ([]SeriesError, error) {
	var all []SeriesError
	first, columns := map[string]int{}, m.heads[0].Columns // where a series begins in all
	for p, err := range m.PredictStream(ctx, s) {
		if err != nil {
			return nil, err
		}
		for _, step := range p.Steps() {
			at, ok := first[p.Forecast.Series]
			if !ok {
				at, first[p.Forecast.Series] = len(all), len(all)
				for _, column := range columns {
					all = append(all, SeriesError{Series: p.Forecast.Series, Column: column})
				}
			}
			for c, v := range step.Columns {
				all[at+c].add(v)
			}
		}
	}
	all = slices.DeleteFunc(all, func(e SeriesError) bool { return e.Values == 0 })
	for i := range all {
		all[i].finish()
	}
	slices.SortStableFunc(all, func(a, b SeriesError) int { return cmp.Compare(b.Ratio(), a.Ratio()) })
	return all, nil
}
