package forecast

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/number"
	"github.com/lockstep-ml/lockstep/internal/format/parquetfile"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/answer"
)

// steps formats the predictions of a time series model. If the model forecasts future rows, each forecast step gets its
// own output row, with these columns:
//
//	series…, time, step, kept…, (column, its quantiles, its mean, its actual value)…, error
//
// Otherwise each input window gets one row, as for other models, with its series, time and step appended.
type steps struct {
	// by and time hold the names of the columns that identify the series and the time. There is at most one time
	// column.
	by, time []string
	future   bool
	// columns holds the names of the numeric target columns. It is set only if the model forecasts future rows.
	columns []string
	levels  []float64
	means   bool // true if the model predicts means in addition to quantiles
	actual  bool // true if the records include the true target values
}

// layout returns the output fields for forecasts, with one row for each step of each series. Models from older releases
// keep their original output format.
func layout(m task.Model, q answer.Request) answer.Layout {
	o, l := optionsOf(m), q.Outputs(m.Outputs())
	if m.Data().Fit.Forecast == nil || m.Plan().OwnTarget() || !o.ForecastsFuture() && len(o.By)+len(o.Time) == 0 {
		return q.Frame(l)
	}
	t := &steps{by: o.By, time: o.Time, future: o.ForecastsFuture(), actual: q.Targets}
	if len(o.Time) > 1 || len(o.Time) == 1 && !t.future {
		t.time = []string{"time"}
	}
	if first := m.Outputs()[0]; t.future && OfNumbers(m) {
		t.columns, t.levels, t.means = first.Columns, first.Quantiles, first.Means
		l.Text, l.Fields = t.words, append(answer.Only(answer.Tensor, l.Fields),
			answer.Field{Name: "forecast", In: answer.JSON, Value: t.views},
			answer.Field{In: answer.Table, Type: parquetfile.Float, Columns: t.valueNames(), Value: t.cells})
	}
	l.Fields = append([]answer.Field{
		{Name: "series", In: answer.JSON, Always: true, Value: t.series},
		{Name: "time", In: answer.JSON, Value: func(r answer.Row) any { return stepOf(r).Time }},
		{Name: "step", In: answer.JSON, Value: func(r answer.Row) any { return answer.If(r.Part != nil, stepOf(r).Step) }},
	}, l.Fields...)
	where := answer.Field{In: answer.Table, Always: true, Columns: slices.Concat(t.by, t.time, []string{"step"}), Value: t.where}
	if t.future {
		q.Place = ""
		l = q.Frame(l)
		l.Fields = slices.Insert(l.Fields, 0, where)
	} else {
		l = q.Frame(l)
		l.Fields = append(l.Fields, where)
	}
	renameRepeated(l.Fields)
	usual := l.Text
	l.Text, l.Parts, l.Separate = func(r answer.Row) []string { return t.located(r, usual(r)) }, parts, true
	return l
}

func parts(p *answer.Prediction) (all []any) {
	for _, step := range p.Steps() {
		all = append(all, step)
	}
	return all
}

// stepOf returns the forecast step that an output row shows, or the zero value if the row has none.
func stepOf(r answer.Row) answer.ForecastStep {
	step, _ := r.Part.(answer.ForecastStep)
	return step
}

// keyOf returns the values that identify a row's series, one for each column in data.by.
func keyOf(r answer.Row) []string {
	if r.Forecast == nil {
		return nil
	}
	return r.Forecast.Key
}

// renameRepeated makes the table's column names unique by appending "_2" to repeated names.
func renameRepeated(fields []answer.Field) {
	taken := map[string]bool{}
	for i := range fields {
		f := &fields[i]
		if f.In != 0 && f.In&answer.Table == 0 {
			continue
		}
		f.Columns = slices.Clone(f.Names())
		for c := range f.Columns {
			for taken[f.Columns[c]] {
				f.Columns[c] += "_2"
			}
			taken[f.Columns[c]] = true
		}
	}
}

func (t *steps) series(r answer.Row) any {
	byName := map[string]string{}
	for i, value := range keyOf(r) {
		byName[t.by[i]] = value
	}
	return answer.If(len(byName) > 0, byName)
}

// where returns the table cells that identify a forecast: its series, its time and its step.
func (t *steps) where(r answer.Row) any {
	cells := make([]string, len(t.by)+len(t.time)+1)
	copy(cells, keyOf(r))
	if r.Part != nil {
		cells[len(t.by)] = stepOf(r).Time
		cells[len(cells)-1] = strconv.Itoa(stepOf(r).Step)
	}
	return cells
}

// view is the JSON form of an answer.ForecastValue.
type view struct {
	Value     number.JSON            `json:"value"`
	Quantiles map[string]number.JSON `json:"quantiles,omitempty"` // keyed by quantile level
	Mean      *number.JSON           `json:"mean,omitempty"`
	Actual    *number.JSON           `json:"actual,omitempty"`
}

func (t *steps) views(r answer.Row) any {
	byColumn := map[string]view{}
	for c, v := range stepOf(r).Columns {
		shown := view{Value: number.JSON(v.Value), Quantiles: map[string]number.JSON{}}
		for i, level := range t.levels {
			shown.Quantiles[fmt.Sprint(level)] = number.JSON(v.Quantiles[i])
		}
		if t.means {
			shown.Mean = new(number.JSON(v.Mean))
		}
		if !math.IsNaN(v.Actual) {
			shown.Actual = new(number.JSON(v.Actual))
		}
		byColumn[t.columns[c]] = shown
	}
	return byColumn
}

// valueNames returns the names of the table columns that hold the forecasts, their quantiles, their means and the
// actual values.
func (t *steps) valueNames() (names []string) {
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

// cells returns a row's values for the table columns that valueNames lists.
func (t *steps) cells(r answer.Row) any {
	var cells []any
	for _, v := range stepOf(r).Columns {
		cells = append(cells, v.Value)
		for _, q := range v.Quantiles {
			cells = append(cells, q)
		}
		if t.means {
			cells = append(cells, v.Mean)
		}
		if t.actual {
			cells = append(cells, answer.If(!math.IsNaN(v.Actual), v.Actual))
		}
	}
	return cells
}

// words formats the forecast of each target column for a line of text.
func (t *steps) words(r answer.Row) (words []string) {
	for c, v := range stepOf(r).Columns {
		text := t.columns[c] + " " + number.Text(v.Value)
		if q := v.Quantiles; len(q) > 1 {
			text += fmt.Sprintf(" (%s to %s)", number.Text(q[0]), number.Text(q[len(q)-1]))
		}
		if t.means {
			text += " mean " + number.Text(v.Mean)
		}
		if !math.IsNaN(v.Actual) {
			text += " is " + number.Text(v.Actual)
		}
		words = append(words, text)
	}
	return words
}

// located adds a forecast's series, time and step to its line of text output. The second argument holds the words of
// the line as a non-forecasting model would print it. The first of those words is the record's location.
func (t *steps) located(r answer.Row, usual []string) []string {
	where := slices.DeleteFunc([]string{strings.Join(keyOf(r), " "), stepOf(r).Time}, func(word string) bool { return word == "" })
	switch {
	case r.Part == nil && (!t.future || len(keyOf(r)) == 0), !t.future && len(where) == 0:
		return usual
	case !t.future:
		return append(usual, "for "+strings.Join(where, " "))
	case r.Part != nil:
		where = append(where, fmt.Sprint("step ", stepOf(r).Step))
	}
	return append(where, usual[1:]...)
}
