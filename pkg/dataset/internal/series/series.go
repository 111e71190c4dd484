package series

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Series is a table whose rows are points in time: a record is a window of rows, and its targets are
// columns of later rows, as (steps, columns). The targets are inputs too.
//
// Missing may also be "last": the last value before it. A missing target is never imputed: it does not
// count in the loss, and a record without any is left out. With "drop", so is one that lacks an input.
type Series struct {
	tables.CSV
	// Window is the number of rows of a record; Horizon is how many rows after the
	// window's last one the last target is.
	Window, Horizon int
	// FirstStep, unless it is 0, makes all rows from that many after the window to Horizon targets.
	FirstStep int
	// Stride is the number of rows from one record to the next; 0 is 1.
	Stride int
	// Time names the column of time, or several, such as those of the date and the hour. Rows are
	// sorted by it, and a missing point in time is a row of missing values. Without it the
	// rows are taken as they are.
	Time []string
	// Dates is the order of day and month in dates that could have two meanings: "dmy" or
	// "mdy".
	Dates string
	// PerYear, unless it is 0, is the number of parts of a year that a column of Time counts beside that of the year.
	// 12 also says that a time such as 24-Jan is a month.
	PerYear int
	// Irregular takes rows as neighbours whatever the time between them.
	Irregular bool
	// By names the columns that tell the series of a file apart.
	By []string
	// Known names the input columns that are known in advance, and Calendar the features of the time:
	// hour, weekday, day or month. Each row of a window also has those of the row Horizon later.
	Known, Calendar []string
	// Scaling is "global" (by NormaliseTarget), "window", or "auto" or "", which let the data decide.
	Scaling string
	// Season is the number of rows that the seasonal naive forecast looks back; 0 infers it.
	Season int
	// Period, unless it is "", makes one row of those that a series has in each hour, day, week, month,
	// quarter, year, or step of times that are whole numbers.
	Period string
	// Combine says how, by column: sum, count, mean, min, max or last. By default targets are summed,
	// other numbers are averaged, and a category is the last one.
	Combine map[string]string
	// Gaps says what a period without rows means: "zero" for its sums and counts, or "missing".
	// "" is zero, with a warning.
	Gaps string
	// Smoothing appends statistical forecasts of the targets to each window: five blocks with a row per step,
	// which docs/guides/forecasting.md lists.
	Smoothing bool

	// legacy makes the windows of a fit without a shard.Forecast: see Spec.As.
	legacy bool
}

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Series) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// maxWindow bounds windows, horizons and seasons.
const maxWindow = 1 << 16

// Format returns the catalogue's entry.
func Format() core.Format {
	fields := append(core.FilesFields("path", "last"), tables.Fields(core.ColNumber, core.ColCategory, core.ColIgnore)...)
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "target":
			f.Type, f.Summary = nn.TypeTexts, "the column to forecast, or several columns of numbers; classes if its type is category"
		case "columns":
			f.Summary = "types of columns; unlisted ones are numbers, but those of `time` and `by` are inputs only if listed. category: one-hot; ignore: not read"
		case "missing":
			f.Values = []string{"error", "drop", "last", "mean", "zero"}
			f.Summary = "how to handle a missing value or time step: fail, drop the windows that contain it, forward-fill, " +
				"or impute the training mean or 0. A missing target never counts in the loss"
		}
	}
	rows := func(f nn.Field) nn.Field {
		f.Min, f.Max = core.Bound(1), core.Bound(maxWindow)
		return f
	}
	return core.Format{
		Entry: nn.Entry{
			Name:    "series",
			Summary: "time series in a table: sliding windows of rows predict columns of later rows; splits take the last rows of each series",
			Fields: append(append(fields, periodFields()...),
				rows(nn.Field{Name: "window", Type: nn.TypeInteger, Required: true, Summary: "rows per window"}),
				rows(nn.Field{Name: "horizon", Type: nn.TypeIntegers, Default: 1,
					Summary: "forecast horizon, in rows after the window: 24 is that row alone, [1, 24] all rows from the first to the last"}),
				nn.Field{Name: "time", Type: nn.TypeTexts,
					Summary: "the column of time, or several such as [date, hour]: rows are sorted by it, and gaps are found. By default rows are taken as they stand"},
				nn.Field{Name: "dates", Type: nn.TypeText, Values: []string{cell.DayFirst, cell.MonthFirst},
					Summary: "order of day and month in ambiguous dates such as 01/02/2024"},
				nn.Field{Name: "per_year", Type: nn.TypeInteger, Min: core.Bound(2), Max: core.Bound(cell.MaxParts),
					Summary: "how many parts a year has, if `time` is a year and a number: 12 months, 4 quarters, 52 ISO weeks, or equal parts such as 13; by default inferred. 12 also says that 24-Jan is a month"},
				nn.Field{Name: "regular", Type: nn.TypeBoolean, Default: true,
					Summary: "rows are evenly spaced in time, but for gaps; false takes rows as neighbours whatever the time between them"},
				nn.Field{Name: "by", Type: nn.TypeTexts, Summary: "the columns that identify each of several series in one file; no window spans two series"},
				nn.Field{Name: "coerce", Type: nn.TypeTexts, Summary: "columns of numbers in which any other value counts as missing"},
				nn.Field{Name: "known", Type: nn.TypeTexts,
					Summary: "input columns that are known in advance, such as a planned promotion: each row of a window also has their values of one horizon later"},
				nn.Field{Name: "calendar", Type: nn.TypeTexts, Values: []string{"hour", "weekday", "day", "month"},
					Summary: "features of the time that is forecast, placed like `known`: the weekday one-hot, the others as sine and cosine"},
				nn.Field{Name: "scaling", Type: nn.TypeText, Default: core.ScalingAuto, Values: []string{core.ScalingAuto, core.ScalingGlobal, core.ScalingWindow},
					Summary: "scales numeric targets by `normalise_target`, or by the mean and deviation of each window; auto does the latter if the series have a strong trend or very different sizes"},
				rows(nn.Field{Name: "season", Type: nn.TypeInteger, Summary: "the rows that the seasonal naive forecast looks back; by default inferred from the frequency and the data"}),
				nn.Field{Name: "smoothing", Type: nn.TypeBoolean,
					Summary: "appends to each window five rows per step, with the forecast of exponential smoothing for each target; `model: auto` starts from it"},
				rows(nn.Field{Name: "stride", Type: nn.TypeInteger, Default: 1, Summary: "rows from one window to the next, in training and evaluation"}),
			),
		},
		Decode: decodeSeries,
	}
}

func decodeSeries(a nn.Args, bad core.Reporter) core.Options {
	o := &Series{CSV: *tables.Decode(a, bad), Window: a.Int("window"), Stride: a.Int("stride"),
		Time: a.Texts("time"), Dates: a.Text("dates"), PerYear: a.Int("per_year"), Irregular: !a.Bool("regular"), By: a.Texts("by"),
		Known: a.Texts("known"), Calendar: a.Texts("calendar"), Scaling: a.Text("scaling"), Season: a.Int("season"), Smoothing: a.Bool("smoothing")}
	switch h := a.Ints("horizon"); {
	case len(h) == 1:
		o.Horizon = h[0]
	case len(h) == 2 && h[0] <= h[1]:
		o.FirstStep, o.Horizon = h[0], h[1]
	default:
		bad("horizon", "is %v; expected one step, such as 24, or the first and the last of a range, such as [1, 24]", h)
	}
	o.Period, o.Combine, o.Gaps = a.Text("period"), a.Map("combine"), a.Text("gaps")
	o.checkPeriod(bad)
	o.checkRoles(bad)
	o.checkForecast(bad)
	for _, set := range []string{"test", "validation"} {
		if a.Mapping(set).Has("from") && len(o.Time) == 0 {
			bad(set+".from", "needs the column of time; name it in time, or use last")
		}
	}
	return o
}

// checkRoles refuses columns with two roles.
func (o *Series) checkRoles(bad core.Reporter) {
	for _, name := range o.Time {
		if tables.IsTarget(&o.CSV, name) || slices.Contains(o.By, name) {
			bad("time", "column %q cannot also be the target or in by", name)
		}
	}
	for _, name := range o.By {
		if tables.IsTarget(&o.CSV, name) {
			bad("by", "column %q is the target", name)
		}
	}
	for i, name := range o.Known {
		switch {
		case tables.IsTarget(&o.CSV, name):
			bad("known", "column %q is a target, so it is not known in advance; remove it", name)
		case tables.ColumnType(Table(o, false), name) == core.ColIgnore:
			bad("known", "column %q is not an input; give it a type in columns, or for features of the time use calendar", name)
		case slices.Index(o.Known, name) < i:
			bad("known", "lists %q twice; remove one", name)
		}
	}
}

// checkForecast checks that the targets, the steps and what is known ahead go together.
func (o *Series) checkForecast(bad core.Reporter) {
	switch class := tables.ClassTarget(&o.CSV); {
	case tables.ColumnType(&o.CSV, class) != core.ColCategory:
	case len(o.Targets) > 1:
		bad("target", "%q is a category, but several targets must be numbers; forecast it in a job of its own", class)
	case o.steps() > 1:
		bad("horizon", "is a range, but the target %q is a category; give one step", class)
	case o.Scaling == core.ScalingWindow:
		bad("scaling", "is window, but the target %q is a category; remove scaling", class)
	case o.Smoothing:
		bad("smoothing", "needs numbers, but the target %q is a category; remove smoothing", class)
	}
	if o.PerYear != 0 && o.PerYear != 12 && len(o.Time) != 2 {
		bad("per_year", "needs two columns of time, as in %s; name them, or remove per_year", remedy.Set("data.time", remedy.Verbatim("[year, period]")))
	}
	if len(o.Calendar) > 0 && (len(o.Time) == 0 || o.Irregular) {
		bad("calendar", "needs evenly spaced times; name their column in time, or remove calendar")
	}
}

// ForecastsFuture reports whether new records are histories, each of which gives one forecast of its
// future. That is so with a range of steps, several targets, inputs known in advance, or smoothing. Otherwise
// every window of new rows is a record.
func (o *Series) ForecastsFuture() bool {
	return o.FirstStep > 0 || len(o.Targets) > 1 || len(o.Known)+len(o.Calendar) > 0 || o.Smoothing
}

func (o *Series) lastStep() int { return max(o.Horizon, 1) }

// steps returns the number of rows that a record predicts.
func (o *Series) steps() int {
	if o.FirstStep == 0 {
		return 1
	}
	return o.lastStep() - o.FirstStep + 1
}

// Table returns the options that read the rows. Columns that only order them are not inputs
// unless the job gives them a type.
func Table(o *Series, unlabelled bool) *tables.CSV {
	t := tables.ForSeries(&o.CSV, len(o.Time) > 0, unlabelled)
	if t.Columns = maps.Clone(t.Columns); t.Columns == nil {
		t.Columns = map[string]string{}
	}
	for _, name := range slices.Concat(o.Time, o.By) {
		if t.Columns[name] == "" {
			t.Columns[name] = core.ColIgnore
		}
	}
	return t
}

// Fitted returns o with the rules and the scaling of a fit.
func Fitted(o *Series, fit shard.Fit) *Series {
	c := *o
	c.legacy = fit.Forecast == nil && !o.ForecastsFuture()
	if c.Scaling = core.ScalingGlobal; fit.Forecast != nil && fit.Forecast.WindowScaling {
		c.Scaling = core.ScalingWindow
	}
	return &c
}
