package runner

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// maxSeriesShown is the maximum number of rows that [SeriesReport.Print] shows.
const maxSeriesShown = 10

// SeriesReport lists a forecaster's errors for each time series and column, worst first. It is part of the JSON output.
type SeriesReport struct {
	Season int           `json:"season"`
	Errors []seriesError `json:"errors"`
}

// seriesError is the JSON form of a model.SeriesError.
type seriesError struct {
	Series    string          `json:"series"`
	Column    string          `json:"column"`
	Values    int64           `json:"values"`
	RMSE      jobjson.Number  `json:"rmse"`
	MAE       jobjson.Number  `json:"mae"`
	NaiveRMSE jobjson.Number  `json:"seasonal_naive_rmse"`
	NaiveMAE  jobjson.Number  `json:"seasonal_naive_mae"`
	Coverage  *jobjson.Number `json:"coverage,omitempty"`
}

// MeasureSeries evaluates a forecasting model, and returns its errors for each time series. The given function opens
// the records to evaluate on. MeasureSeries returns nil if the model does not forecast numeric values.
func MeasureSeries(ctx context.Context, m *model.Model, stream func() (*dataset.Stream, error)) (*SeriesReport, error) {
	if !m.ForecastsNumbers() {
		return nil, nil
	}
	records, err := stream()
	if err != nil {
		return nil, err
	}
	all, err := m.SeriesErrors(ctx, records)
	if err != nil {
		return nil, err
	}
	r := &SeriesReport{Season: m.Season(), Errors: []seriesError{}}
	for _, e := range all {
		view := seriesError{Series: e.Series, Column: e.Column, Values: e.Values, RMSE: jobjson.Number(e.RMSE), MAE: jobjson.Number(e.MAE),
			NaiveRMSE: jobjson.Number(e.NaiveRMSE), NaiveMAE: jobjson.Number(e.NaiveMAE)}
		if coverage := jobjson.Number(e.Coverage); !math.IsNaN(e.Coverage) {
			view.Coverage = &coverage
		}
		r.Errors = append(r.Errors, view)
	}
	return r, nil
}

// BeforeRefit corrects the report for a model that was refitted, that is, trained again on all records at the end of
// its job. Such a model has seen the held-out records, so its errors on them would be too optimistic. BeforeRefit
// replaces them with the errors that were measured before the refit. It does nothing for a nil report.
func (r *SeriesReport) BeforeRefit(m *model.Model) {
	if r == nil || !m.HeldOut().Refitted {
		return
	}
	columns := m.Outputs()[0].Columns
	for i := range r.Errors {
		e, stored := &r.Errors[i], m.HeldOut().Series[r.Errors[i].Series]
		if len(stored) != len(columns) {
			r.Errors = r.Errors[:0]
			return
		}
		was := stored[slices.Index(columns, e.Column)]
		e.RMSE, e.MAE = jobjson.Number(was.RMSE), jobjson.Number(was.MAE)
		if e.Coverage != nil {
			*e.Coverage = jobjson.Number(was.Coverage)
		}
	}
	slices.SortStableFunc(r.Errors, func(a, b seriesError) int { return cmp.Compare(b.RMSE/b.NaiveRMSE, a.RMSE/a.NaiveRMSE) })
}

// Coverage returns the fraction of all values that fall within their prediction intervals. It returns NaN if the report
// is nil or the model has no intervals.
func (r *SeriesReport) Coverage() float64 {
	var covered, values float64
	for _, e := range cmp.Or(r, &SeriesReport{}).Errors {
		if e.Coverage != nil {
			covered, values = covered+float64(float64(*e.Coverage)*float64(e.Values)), values+float64(e.Values)
		}
	}
	return covered / values
}

// Print prints a table of the series with the worst errors. It does nothing for a nil report.
func (r *SeriesReport) Print(out io.Writer) error {
	if r == nil || len(r.Errors) == 0 {
		return nil
	}
	baseline := "the last-value baseline"
	title := "errors by series, compared with " + baseline
	if r.Season > 1 {
		baseline = "the last-season baseline"
		title = fmt.Sprintf("errors by series, compared with %s (a season has %d rows)", baseline, r.Season)
	}
	rows, better := [][]string{{"SERIES", "COLUMN", "RMSE", "BASELINE", "RATIO", "COVERAGE"}}, 0
	for i, e := range r.Errors {
		if e.RMSE < e.NaiveRMSE {
			better++
		}
		if i >= maxSeriesShown {
			continue
		}
		row := []string{e.Series, e.Column, display.Number(float64(e.RMSE)), display.Number(float64(e.NaiveRMSE)), "-", ""}
		if e.NaiveRMSE > 0 {
			row[4] = fmt.Sprintf("%.2f", e.RMSE/e.NaiveRMSE)
		}
		if e.Coverage != nil {
			row[5] = fmt.Sprintf("%.0f %%", 100*float64(*e.Coverage))
		}
		rows = append(rows, row)
	}
	// Remove the COVERAGE and SERIES columns if they are empty in every row.
	for _, column := range []int{5, 0} {
		if !slices.ContainsFunc(rows[1:], func(row []string) bool { return row[column] != "" }) {
			for i := range rows {
				rows[i] = slices.Delete(rows[i], column, column+1)
			}
		}
	}
	fmt.Fprintln(out, title)
	if err := display.Table(out, rows); err != nil || len(r.Errors) <= maxSeriesShown {
		return err
	}
	_, err := fmt.Fprintf(out, "these are the worst; %d of %d beat %s, and --json lists all\n", better, len(r.Errors), baseline)
	return err
}
