package model

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
)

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
