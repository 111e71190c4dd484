package series

import (
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/format/cell"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Series holds the options for a table of time series, in which each row is one time step. A record's input is a window
// of consecutive rows. Its targets are columns of later rows, with the shape (steps, columns). The target columns are
// also inputs.
//
// In addition to the values that CSV allows, Missing may be "last", which repeats the previous value. A missing target
// is never imputed. It is excluded from the loss, and a record whose targets are all missing is skipped. With "drop", a
// record that lacks an input is skipped too.
type Series struct {
	tables.CSV
	// Window is the number of input rows in a record. Horizon is the distance, in rows, from the window's last row to
	// the last target row.
	Window, Horizon int
	// FirstStep, if not 0, makes the targets a range of rows, from FirstStep to Horizon rows after the window. If it is
	// 0, only the row at Horizon is a target.
	FirstStep int
	// Stride is the number of rows between the starts of consecutive windows. The value 0 means 1.
	Stride int
	// Time lists the columns that hold the time, such as a date and an hour. Rows are sorted by time, and a missing
	// time step becomes a row of missing values. If Time is empty, rows are used in file order.
	Time []string
	// Dates is the order of day and month in ambiguous dates: "dmy" or "mdy".
	Dates string
	// PerYear is the number of periods in a year, if Time consists of a year and a period number. The value 0 infers
	// it. The value 12 also confirms that a time such as 24-Jan means a year and a month.
	PerYear int
	// Irregular treats consecutive rows as consecutive time steps, regardless of the time between them.
	Irregular bool
	// By lists the columns that identify the series, if a file holds several.
	By []string
	// Known lists the input columns whose values are known in advance. Calendar lists features that are derived from
	// the time: hour, weekday, day or month. Each row of a window also gets both kinds of feature for the row that lies
	// Horizon rows later.
	Known, Calendar []string
	// Scaling selects how numeric targets are scaled. "global" uses NormaliseTarget, and "window" standardizes each
	// window by its own statistics. "auto" and "" choose between the two based on the data.
	Scaling string
	// Season is the season length in rows, which is how far the seasonal naive forecast looks back. The value 0 infers
	// it from the data.
	Season int
	// Period, if not empty, resamples each series to one row per "hour", "day", "week", "month", "quarter" or "year".
	// For times that are integers, "step" gives one row per integer.
	Period string
	// Combine maps a column to the function that aggregates its values within a Period: sum, count, mean, min, max or
	// last. By default, targets are summed, other numbers are averaged, and categories take their last value.
	Combine map[string]string
	// Gaps specifies how a Period without rows is filled. With "zero", its sums and counts are 0. With "missing", its
	// values are missing. "" is like "zero", but causes a warning.
	Gaps string
	// Smoothing appends exponential smoothing forecasts of the targets to each window. They form five blocks with one
	// row per forecast step, which docs/reference/tasks.md describes.
	Smoothing bool

	// legacy builds windows as older releases did. The function Fitted sets it for a model from such a release, which
	// it recognizes by the absence of shard.Fit.Forecast.
	legacy bool
}

// Reader implements Options. It is for package dataset; programs do not call it.
func (o *Series) Reader() core.Reader {
	return core.Reader{Fit: o.fit, Planes: o.planes, Load: o.load, Each: o.each, Values: o.values, Hooks: o.hooks()}
}

// maxWindow is the maximum window length, horizon and season length, in rows.
const maxWindow = 1 << 16

// Format returns the catalog entry of the "series" format, with its job fields and their decoder.
func Format() core.Format {
	fields := append(core.FilesFields("path", "last"), tables.Fields(core.ColNumber, core.ColCategory, core.ColIgnore)...)
	for i := range fields {
		switch f := &fields[i]; f.Name {
		case "target":
			f.Type, f.Summary = nn.TypeTexts, "the column to forecast, or a list of numeric columns. For a `category` column, the model predicts a class"
		case "columns":
			f.Summary = "the type of each column. Columns that you do not list are numbers, a `category` is one-hot encoded, and `ignore` skips the " +
				"column. The columns in `time` and `by` are model inputs only if you list them here"
		case "missing":
			f.Values = []string{"error", "drop", "last", "mean", "zero"}
			f.Summary = "how to handle a missing value or time step. `error` stops with an error, `drop` skips the windows that contain it, `last` " +
				"forward-fills, and `mean` and `zero` impute the training mean or 0. A missing target never counts in the loss"
		}
	}
	rows := func(f nn.Field) nn.Field {
		f.Min, f.Max = core.Bound(1), core.Bound(maxWindow)
		return f
	}
	return core.Format{
		Entry: nn.Entry{
			Name:    "series",
			Summary: "time series in a table. The model reads a sliding window of rows and predicts later rows. Held-out splits take the last rows of each series",
			Fields: append(append(fields, periodFields()...),
				rows(nn.Field{Name: "window", Type: nn.TypeInteger, Required: true, Summary: "the number of past rows that the model reads for each forecast"}),
				rows(nn.Field{Name: "horizon", Type: nn.TypeIntegers, Default: 1,
					Summary: "how far ahead to forecast, in rows after the window. For example, 24 forecasts only the 24th row, and [1, 24] forecasts all of the next 24 rows"}),
				nn.Field{Name: "time", Type: nn.TypeTexts,
					Summary: "the time column, or several columns such as [date, hour]. lockstep uses the time to sort the rows and to detect gaps. By " +
						"default, the order of the rows is used"},
				nn.Field{Name: "dates", Type: nn.TypeText, Values: []string{cell.DayFirst, cell.MonthFirst},
					Summary: "order of day and month in ambiguous dates such as 01/02/2024"},
				nn.Field{Name: "per_year", Type: nn.TypeInteger, Min: core.Bound(2), Max: core.Bound(cell.MaxParts),
					Summary: "the number of periods in a year, if `time` consists of a year and a period number. Use 12 for months, 4 for quarters, 52 for " +
						"ISO weeks, or any other number of equal periods. By default, lockstep infers it. With 12, a time such as 24-Jan is read as a year and a " +
						"month"},
				nn.Field{Name: "regular", Type: nn.TypeBoolean, Default: true,
					Summary: "declares that rows are evenly spaced in time, apart from gaps. With `false`, consecutive rows count as neighbors however much time lies between them"},
				nn.Field{Name: "by", Type: nn.TypeTexts, Summary: "the columns that identify a series, such as a store ID, if the file holds several " +
					"series. A window never spans two series"},
				nn.Field{Name: "coerce", Type: nn.TypeTexts, Summary: "numeric columns in which a value that cannot be parsed counts as missing"},
				nn.Field{Name: "known", Type: nn.TypeTexts,
					Summary: "input columns whose future values are known in advance, such as a planned promotion. Each row of the window also gets the " +
						"values that these columns have one horizon later"},
				nn.Field{Name: "calendar", Type: nn.TypeTexts, Values: []string{"hour", "weekday", "day", "month"},
					Summary: "calendar features to add to each row of the window. Like `known`, they describe the time one horizon later. The weekday is " +
						"one-hot encoded, and the others are encoded as a sine and a cosine"},
				nn.Field{Name: "scaling", Type: nn.TypeText, Default: core.ScalingAuto, Values: []string{core.ScalingAuto, core.ScalingGlobal, core.ScalingWindow},
					Summary: "how numeric targets are scaled. `global` applies `normalise_target` to the whole training set, and `window` standardizes each " +
						"window by its own mean and standard deviation. `auto` chooses `window` if the series have a strong trend or very different magnitudes"},
				rows(nn.Field{Name: "season", Type: nn.TypeInteger, Summary: "the length of a season in rows, such as 7 for daily data with a weekly " +
					"pattern. The last-season baseline looks back this far. By default, lockstep infers it from the data"}),
				nn.Field{Name: "smoothing", Type: nn.TypeBoolean,
					Summary: "gives the model an exponential smoothing forecast of each target as an extra input, which `model: auto` uses as its starting " +
						"point. The forecast adds five rows to the window for each forecast step"},
				rows(nn.Field{Name: "stride", Type: nn.TypeInteger, Default: 1, Summary: "the number of rows between the starts of consecutive windows, in training and evaluation"}),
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
		bad("horizon", "%v is not a valid horizon; expected one step, such as 24, or the first and last step of a range, such as [1, 24]", h)
	}
	o.Period, o.Combine, o.Gaps = a.Text("period"), a.Map("combine"), a.Text("gaps")
	o.checkPeriod(bad)
	o.checkRoles(bad)
	o.checkForecast(bad)
	for _, set := range []string{"test", "validation"} {
		if a.Mapping(set).Has("from") && len(o.Time) == 0 {
			bad(set+".from", "from requires a time column; set data.time, or use last to hold out a number of rows")
		}
	}
	return o
}

// checkRoles reports columns that are given conflicting roles, such as both time and target.
func (o *Series) checkRoles(bad core.Reporter) {
	for _, name := range o.Time {
		if tables.IsTarget(&o.CSV, name) || slices.Contains(o.By, name) {
			bad("time", "the time column %q cannot also be the target or be listed in data.by", name)
		}
	}
	for _, name := range o.By {
		if tables.IsTarget(&o.CSV, name) {
			bad("by", "column %q is the target, so it cannot also identify a series; remove it from data.by", name)
		}
	}
	for i, name := range o.Known {
		switch {
		case tables.IsTarget(&o.CSV, name):
			bad("known", "column %q is a target, so it is not known in advance; remove it", name)
		case tables.ColumnType(Table(o, false), name) == core.ColIgnore:
			bad("known", "column %q is not an input; give it a type in data.columns, or use data.calendar for time features", name)
		case slices.Index(o.Known, name) < i:
			bad("known", "column %q is listed twice; remove one", name)
		}
	}
}

// checkForecast reports forecasting settings that are incompatible, such as a categorical target with a range of steps.
func (o *Series) checkForecast(bad core.Reporter) {
	switch class := tables.ClassTarget(&o.CSV); {
	case tables.ColumnType(&o.CSV, class) != core.ColCategory:
	case len(o.Targets) > 1:
		bad("target", "%q is a category, but several targets must be numbers; forecast it in a separate job", class)
	case o.steps() > 1:
		bad("horizon", "a range of steps requires a numeric target, but the target %q is a category; set the horizon to a single step", class)
	case o.Scaling == core.ScalingWindow:
		bad("scaling", "window scaling requires a numeric target, but the target %q is a category; remove data.scaling", class)
	case o.Smoothing:
		bad("smoothing", "smoothing requires a numeric target, but the target %q is a category; remove data.smoothing", class)
	}
	if o.PerYear != 0 && o.PerYear != 12 && len(o.Time) != 2 {
		bad("per_year", "per_year requires two time columns, a year and a period, as in %s; set them, or remove per_year", remedy.Set("data.time", remedy.Verbatim("[year, period]")))
	}
	if len(o.Calendar) > 0 && (len(o.Time) == 0 || o.Irregular) {
		bad("calendar", "calendar features require a column of evenly spaced times; set data.time and leave data.regular on, or remove data.calendar")
	}
}

// ForecastsFuture reports whether prediction treats each series as a history, and makes a single forecast from its end.
// That is the case if the job has a range of steps, several targets, inputs that are known in advance, or smoothing.
// Otherwise every window of the given rows gets its own prediction.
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

// Table returns the options with which package tables reads and encodes the rows. The columns in o.Time and o.By are
// not model inputs, unless the job gives them a type.
func Table(o *Series, unlabelled bool) *tables.CSV {
	t := tables.ForSeries(&o.CSV, len(o.Time) > 0, unlabelled)
	t.Columns = maps.Clone(t.Columns)
	if t.Columns == nil {
		t.Columns = map[string]string{}
	}
	for _, name := range slices.Concat(o.Time, o.By) {
		if t.Columns[name] == "" {
			t.Columns[name] = core.ColIgnore
		}
	}
	return t
}

// Fitted returns a copy of the options that builds windows and scales targets in the same way as in training. fit holds
// the preprocessing parameters from that training.
func Fitted(o *Series, fit shard.Fit) *Series {
	c := *o
	c.legacy = fit.Forecast == nil && !o.ForecastsFuture()
	c.Scaling = core.ScalingGlobal
	if fit.Forecast != nil && fit.Forecast.WindowScaling {
		c.Scaling = core.ScalingWindow
	}
	return &c
}
