package modelcmd

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/display"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// forecastTable lays out the predictions of a series. If the model forecasts the future of a history,
// each step is a row of its own:
//
//	series…, time, step, kept…, (column, its quantiles, its mean, its actual value)…, error
//
// Otherwise each window is a row as for other models, which ends with its series, time and step.
type forecastTable struct {
	by, time []string // the names of these columns; time has one, or none
	future   bool
	columns  []string // the numeric targets, if future
	levels   []float64
	means    bool // the model predicts them
	actual   bool // the targets are known
}

// newForecastTable returns nil unless the model is of series. One of an older version keeps its output.
func newForecastTable(m *model.Model, actual bool) *forecastTable {
	o, ok := m.Job().Data.Options.(*dataset.Series)
	if !ok || m.Data().Fit.Forecast == nil || m.Plan().OwnTarget() || !o.ForecastsFuture() && len(o.By)+len(o.Time) == 0 {
		return nil
	}
	t := &forecastTable{by: o.By, future: o.ForecastsFuture(), actual: actual}
	if t.time = o.Time; len(o.Time) > 1 || len(o.Time) == 1 && !t.future {
		t.time = []string{"time"}
	}
	if first := m.Outputs()[0]; t.future && m.ForecastsNumbers() {
		t.columns, t.levels, t.means = first.Columns, first.Quantiles, first.Means
	}
	return t
}

// forecastView is the JSON form of what a row of a forecast adds to a prediction.
type forecastView struct {
	Series map[string]string `json:"series,omitempty"` // the columns of data.by
	Time   string            `json:"time,omitempty"`
	Step   int               `json:"step,omitempty"`
	// Forecast replaces the values of the prediction if each step is a row.
	Forecast map[string]forecastValue `json:"forecast,omitempty"`

	table *forecastTable
	key   []string
}

// forecastValue is the JSON form of a model.ForecastValue.
type forecastValue struct {
	Value     jobjson.Number            `json:"value"`
	Quantiles map[string]jobjson.Number `json:"quantiles,omitempty"` // by level
	Mean      *jobjson.Number           `json:"mean,omitempty"`
	Actual    *jobjson.Number           `json:"actual,omitempty"`
}

// rows returns the rows of a prediction, whose view is a. t may be nil.
func (t *forecastTable) rows(p model.Prediction, a predictionView) (rows []predictionView) {
	if a.table = t; t == nil || p.Forecast == nil {
		return []predictionView{a}
	}
	a.key, a.Series = p.Forecast.Key, map[string]string{}
	for i, value := range a.key {
		a.Series[t.by[i]] = value
	}
	if a.Error != "" {
		return []predictionView{a}
	}
	if t.columns != nil {
		a.predicted, a.Outputs, a.all = predicted{}, nil, nil
	}
	for _, step := range p.Steps() {
		a.Step, a.Time, a.Forecast = step.Step, step.Time, map[string]forecastValue{}
		for c, name := range t.columns {
			a.Forecast[name] = t.value(step.Columns[c])
		}
		rows = append(rows, a)
	}
	return rows
}

func (t *forecastTable) value(v model.ForecastValue) forecastValue {
	view := forecastValue{Value: jobjson.Number(v.Value), Quantiles: map[string]jobjson.Number{}}
	for i, level := range t.levels {
		view.Quantiles[fmt.Sprint(level)] = jobjson.Number(v.Quantiles[i])
	}
	if t.means {
		view.Mean = new(jobjson.Number(v.Mean))
	}
	if actual := jobjson.Number(v.Actual); !math.IsNaN(v.Actual) {
		view.Actual = &actual
	}
	return view
}

// valueNames returns the names of the columns of numbers.
func (t *forecastTable) valueNames() (names []string) {
	for _, column := range t.columns {
		names = append(names, column)
		for _, level := range t.levels {
			names = append(names, fmt.Sprintf("%s_q%v", column, level))
		}
		if t.means {
			names = append(names, column+"_mean")
		}
		if t.actual {
			names = append(names, column+"_actual")
		}
	}
	return names
}

// names returns the names of the columns, given those of other models and how many of them locate a
// record or are kept. A name that occurs again gets an ending. t may be nil.
func (t *forecastTable) names(usual []string, places, kept int) []string {
	if t == nil {
		return usual
	}
	names := t.arrange(usual, places, kept, slices.Concat(t.by, t.time, []string{"step"}), t.valueNames())
	for i := range names {
		for slices.Contains(names[:i], names[i]) {
			names[i] += "_2"
		}
	}
	return names
}

// arranged is names for the cells of a row.
func (v forecastView) arranged(usual []string, places, kept int) []string {
	t := v.table
	if t == nil {
		return usual
	}
	where := append(slices.Clone(v.key), make([]string, len(t.by)-len(v.key)+len(t.time)+1)...)
	if v.Step > 0 {
		copy(where[len(t.by):], []string{v.Time})
		where[len(where)-1] = strconv.Itoa(v.Step)
	}
	var values []string
	for _, column := range t.columns {
		value, ok := v.Forecast[column]
		exact := func(x jobjson.Number) string { return strconv.FormatFloat(float64(x), 'g', -1, 64) }
		if !ok {
			values = make([]string, len(t.valueNames()))
			break
		}
		values = append(values, exact(value.Value))
		for _, level := range t.levels {
			values = append(values, exact(value.Quantiles[fmt.Sprint(level)]))
		}
		if t.means {
			values = append(values, exact(*value.Mean))
		}
		if t.actual && value.Actual == nil {
			values = append(values, "")
		} else if t.actual {
			values = append(values, exact(*value.Actual))
		}
	}
	return t.arrange(usual, places, kept, where, values)
}

func (t *forecastTable) arrange(usual []string, places, kept int, where, values []string) []string {
	switch {
	case !t.future:
		return slices.Concat(usual, where)
	case t.columns == nil:
		return slices.Concat(where, usual[places:])
	}
	return slices.Concat(where, usual[places:][:kept], values, usual[len(usual)-1:])
}

// located returns the readable words of a row, given those of other models: its place, and the rest.
func (v forecastView) located(usual []string) []string {
	t := v.table
	if t == nil || v.Step == 0 && len(v.key) == 0 {
		return usual
	}
	where := slices.DeleteFunc([]string{strings.Join(v.key, " "), v.Time}, func(word string) bool { return word == "" })
	switch {
	case !t.future && v.Step == 0, !t.future && len(where) == 0:
		return usual
	case !t.future:
		return append(usual, "for "+strings.Join(where, " "))
	case v.Step == 0:
		return append(where, usual[1:]...)
	}
	words := slices.Concat(where, []string{fmt.Sprint("step ", v.Step)}, usual[1:])
	for _, column := range t.columns {
		value := v.Forecast[column]
		text := column + " " + display.Number(float64(value.Value))
		if quantile := func(i int) string { return display.Number(float64(value.Quantiles[fmt.Sprint(t.levels[i])])) }; len(t.levels) > 1 {
			text += fmt.Sprintf(" (%s to %s)", quantile(0), quantile(len(t.levels)-1))
		}
		if value.Mean != nil {
			text += " mean " + display.Number(float64(*value.Mean))
		}
		if value.Actual != nil {
			text += " is " + display.Number(float64(*value.Actual))
		}
		words = append(words, text)
	}
	return words
}
