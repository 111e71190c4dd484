package series

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/timeaxis"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Series) fit(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	if len(o.Known)+len(o.Calendar) > 0 && o.Window < o.steps() {
		return nil, &core.Error{Path: "data.window", Msg: fmt.Sprintf("a window of %d rows is too short to forecast %d steps with "+
			"data.known or data.calendar; set data.window to at least %[2]d", o.Window, o.steps())}
	}
	table := Table(o, false)
	s, written, err := o.resampled(ctx, e, s, nil)
	if err != nil {
		return nil, err
	}
	order, err := o.order(ctx, e, s, tables.NamedColumns(table), nil)
	if err != nil {
		return nil, err
	}
	if len(o.Calendar) > 0 && !order.Times.Dates() {
		return nil, &core.Error{Path: "data.calendar", Msg: "calendar features require dates, but the time column holds numbers; remove data.calendar"}
	}
	given := s
	s.Part = partition.Part{Rows: order.Rows(everyPoint)}
	if _, err := table.Reader().Fit(ctx, e, s, m); err != nil {
		return nil, err
	}
	if err := o.fitInputsToAll(ctx, e, given, m); err != nil {
		return nil, err
	}
	if o.ForecastsFuture() { // Put the target columns first, so that a model can find them at a fixed position.
		targets := tables.TargetNames(&o.CSV)
		rank := func(c shard.Column) uint { return uint(slices.Index(targets, c.Name)) }
		slices.SortStableFunc(m.Fit.Columns, func(a, b shard.Column) int { return cmp.Compare(rank(a), rank(b)) })
	}
	m.Fit.Time, m.Fit.Forecast = order.Fit, &shard.Forecast{Season: max(o.Season, 1)}
	keepNotations(&m.Fit, s, written)
	if len(m.Fit.Target) > 0 {
		all, err := o.histories(ctx, e, s, order)
		if err != nil {
			return nil, err
		}
		o.fitForecast(m.Fit.Forecast, order, all)
	}
	err = LayOut(o, m)
	if o.legacy {
		m.Fit.Forecast = nil
	}
	return nil, err
}

func everyPoint(*timeaxis.Point) bool { return true }

// histories holds the values of each numeric target in each series.
type histories struct {
	names    []string             // names holds the name of each series.
	byTarget [][]timeaxis.History // byTarget[t][s] is the history of target column t in series s.
}

// histories reads the numeric targets of the rows that the given Order lists, sorted by time. It fills each gap in time
// with missing values, but with no more than maxGap of them.
func (o *Series) histories(ctx context.Context, e *core.Env, s core.Split, order *timeaxis.Order) (all histories, err error) {
	const maxGap = 64
	table, set := Table(o, false), order.Rows(everyPoint)
	s.Part = partition.Part{Rows: set}
	rows, err := tables.OpenRows(ctx, table, e, s, "reading", tables.NamedColumns(table))
	if err != nil {
		return all, err
	}
	defer rows.Close()
	targets, err := rows.FindFor("data.target", tables.TargetNames(&o.CSV))
	// values is a row-major matrix with one row per selected row of the file, and one column per target.
	var values []float64
	for err == nil {
		if err = rows.Next(); err == nil {
			values, err = appendNumbers(values, rows, targets)
		}
	}
	if err != io.EOF {
		return all, err
	}
	all.byTarget = make([][]timeaxis.History, len(targets))
	for run := range order.Runs() {
		all.names = append(all.names, order.Series[run[0].Series])
		for c := range targets {
			var h timeaxis.History
			for _, p := range run {
				for range min(p.Steps-1, maxGap) {
					h = append(h, math.NaN())
				}
				h = append(h, values[int(set.Rank(p.Row))*len(targets)+c])
			}
			all.byTarget[c] = append(all.byTarget[c], h)
		}
	}
	return all, nil
}

// season returns the season length in rows. It uses the job's setting if there is one, and otherwise infers the length
// from the data. Irregularly spaced rows get a season of 1 by default.
func (o *Series) season(order *timeaxis.Order, all histories) int {
	if o.Season > 0 || o.Irregular {
		return max(o.Season, 1)
	}
	return timeaxis.Season(slices.Concat(all.byTarget...), order.Clock().Cycles())
}

// fitForecast derives the forecast settings from the numeric targets: the season length, which targets are never
// negative, and whether targets are scaled per window.
func (o *Series) fitForecast(f *shard.Forecast, order *timeaxis.Order, all histories) {
	f.Season = o.season(order, all)
	if o.Smoothing {
		f.SmoothedSeason = o.smoothedSeason(f.Season, order.Clock())
	}
	for c, name := range tables.TargetNames(&o.CSV) {
		if !slices.ContainsFunc(all.byTarget[c], timeaxis.History.HasNegative) {
			f.NonNegative = append(f.NonNegative, name)
		}
	}
	auto := cmp.Or(o.Scaling, core.ScalingAuto) == core.ScalingAuto && Table(o, false).NormaliseTarget == "standard"
	f.WindowScaling = o.Scaling == core.ScalingWindow || auto && slices.ContainsFunc(all.byTarget, timeaxis.Unsteady)
	if !f.WindowScaling {
		return
	}
	f.Deviations = map[string][]float64{}
	for _, target := range all.byTarget {
		for i, name := range all.names {
			f.Deviations[name] = append(f.Deviations[name], target[i].Deviation(o.Window))
		}
	}
}

// ContinueScaling makes a job that starts from another model's weights scale its targets as that model did. m is the
// job's manifest, and old is the other model's. ContinueScaling returns an error if the job explicitly asks for a
// different scaling.
func ContinueScaling(o *Series, m, old *shard.Manifest) error {
	was, f := old.Fit.Forecast != nil && old.Fit.Forecast.WindowScaling, *m.Fit.Forecast
	if was == f.WindowScaling || len(m.Fit.Target) == 0 {
		return nil
	}
	if cmp.Or(o.Scaling, core.ScalingAuto) != core.ScalingAuto {
		return &core.Error{Path: "data.scaling", Msg: fmt.Sprintf("the job asks for %s scaling, but the model that it starts from was "+
			"trained with a different scaling; remove data.scaling", o.Scaling)}
	}
	f.WindowScaling, f.Deviations = was, nil
	if was && len(old.Fit.Target) == len(m.Fit.Target) {
		f.Deviations = old.Fit.Forecast.Deviations
	}
	m.Fit.Forecast = &f
	for i, t := range m.Fit.Target {
		m.Fit.Target[i] = m.Fit.Columns[columnIndex(m.Fit.Columns, t.Name)]
		m.Fit.Target[i].Fill = nil
	}
	return nil
}

func columnIndex(columns []shard.Column, name string) int {
	return slices.IndexFunc(columns, func(c shard.Column) bool { return c.Name == name })
}

// LayOut completes the manifest of a time series whose columns already have their encodings. It sets the features whose
// future values are known in advance, the shapes of the input and the target, and the layout of the stored records.
func LayOut(o *Series, m *shard.Manifest) (err error) {
	f := *m.Fit.Forecast
	f.Ahead, m.Fit.Forecast, m.Fit.Columns = nil, &f, slices.Clone(m.Fit.Columns)
	for _, name := range o.Known {
		i := columnIndex(m.Fit.Columns, name)
		if i < 0 {
			return fmt.Errorf("data.known: there is no input column %q", name)
		}
		f.Ahead = append(f.Ahead, m.Fit.Columns[i])
		f.Ahead[len(f.Ahead)-1].Name += core.AheadSuffix
	}
	if len(o.Calendar) > 0 {
		f.Ahead = append(f.Ahead, calendarColumn(o.Calendar))
	}
	m.Input.Shape = []int{o.inputRows(), tables.RowWidth(m.Fit.RowColumns(), 0)}
	if columns := len(m.Fit.Target); columns > 0 {
		shape := slices.DeleteFunc([]int{o.steps(), columns}, func(n int) bool { return n == 1 })
		m.Input.Target = (shard.Target{Kind: shard.Value})
		if len(shape) > 0 {
			m.Input.Target.Shape, m.Input.Target.Incomplete = shape, true
		}
		if f.WindowScaling || columns > 1 {
			scaleByRecord(m)
		}
	}
	m.Planes, err = o.planes(m, true)
	return err
}

// scaleByRecord makes each record carry the scale and the shift of its own targets, instead of using one global
// scaling. They are stored in an extra field of the record, whose role is shard.RoleScaling. With per-window scaling,
// scaleByRecord also clears the targets' training range, so that values outside that range cause no warning.
func scaleByRecord(m *shard.Manifest) {
	m.Input.Target.Scaled = len(m.Fit.Target)
	for i := range m.Fit.Target {
		t := &m.Fit.Target[i]
		t.Shift, t.Scale, t.Low, t.High = 0, 1, 0, 0
		if c := &m.Fit.Columns[columnIndex(m.Fit.Columns, t.Name)]; m.Fit.Forecast.WindowScaling {
			c.Low, c.High = 0, 0
		}
	}
}

// calendarColumn returns the input column with the calendar features of the given cycles. The weekday is one-hot
// encoded, and every other cycle is encoded as a sine and a cosine.
func calendarColumn(cycles []string) shard.Column {
	c := shard.Column{Name: "calendar" + core.AheadSuffix, Type: core.ColDate}
	for _, cycle := range cycles {
		if cycle == "weekday" {
			c.Calendar = append(c.Calendar, "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
		} else {
			c.Calendar = append(c.Calendar, cycle+"_sin", cycle+"_cos")
		}
	}
	return c
}

func (o *Series) planes(m *shard.Manifest, labelled bool) ([]shard.Plane, error) {
	features, t := tables.RowWidth(m.Fit.RowColumns(), 0), m.Input.Target
	planes := []shard.Plane{{Role: shard.RoleX, Type: shard.F32, Count: o.inputRows() * features}}
	if labelled {
		planes = append(planes, tables.TargetPlanes(&o.CSV, m)...)
	}
	if t.Scaled > 0 {
		planes = append(planes, shard.Plane{Role: shard.RoleScaling, Type: shard.F32, Count: 2 * t.Scaled})
	}
	if columns := len(tables.TargetNames(&o.CSV)); shapes.Size(t.Shape) != o.steps()*columns || t.Scaled != 0 && t.Scaled != columns {
		return nil, errors.New("data.target and data.horizon do not match the targets that the model was trained on; use the job that trained it")
	}
	return planes, core.SameInput(m, []int{o.inputRows(), features}, 0)
}

func (o *Series) load(ctx context.Context, e *core.Env, s core.Split, m *shard.Manifest) (*core.Table, error) {
	return core.TableOf(ctx, o, e, s, m, nil)
}
