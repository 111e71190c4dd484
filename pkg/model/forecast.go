package model

import (
	"cmp"
	"context"
	"math"
	"slices"
)

// SeriesError holds the forecast errors for one target column of one time series, in the units of the data.
type SeriesError struct {
	// Series is the name of the time series, and Column is the name of the target column.
	Series, Column string
	// Values is the number of forecast values that were compared with actual values, over all windows and steps.
	Values    int64
	RMSE, MAE float64
	// NaiveRMSE and NaiveMAE are the errors of the seasonal naive forecast, which repeats the value from one season
	// earlier.
	NaiveRMSE, NaiveMAE float64
	// Coverage is the fraction of actual values that lie between the lowest and the highest predicted quantile. It is
	// NaN if the model predicts fewer than two quantiles.
	Coverage float64
}

// Ratio returns the model's RMSE divided by the RMSE of the seasonal naive forecast. A ratio below 1 means that the
// model is better.
func (e SeriesError) Ratio() float64 { return e.RMSE / e.NaiveRMSE }

// add accumulates the errors of one forecast value. The fields of e hold sums until finish converts them to means.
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

// Season returns the season length in rows, which is how far the seasonal naive forecast looks back. A length of 1
// means that this forecast repeats the last value.
func (m *Model) Season() int {
	if f := m.parts.Data.Fit.Forecast; f != nil {
		return max(f.Season, 1)
	}
	return 1
}

// SeriesErrors evaluates a forecaster on labeled records, and returns the errors of each series and target column. The
// results are sorted by [SeriesError.Ratio], worst first. [Model.ForecastsNumbers] must be true.
func (m *Model) SeriesErrors(ctx context.Context, s *Stream) ([]SeriesError, error) {
	var all []SeriesError
	first, columns := map[string]int{}, m.heads[0].Columns // first maps a series to the index of its first entry in all.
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
