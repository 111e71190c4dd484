package forecast

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/finding"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These constants configure the default forecasting model. docs/reference/tasks.md describes the model.
const (
	// heldOutPercent is the percentage of the median series' length that is held out for testing, and again for
	// validation.
	heldOutPercent = 15
	// minHorizons is the number of forecast horizons that the validation rows of all series must span. With fewer,
	// early stopping is too noisy.
	minHorizons = 4
	minWindow   = 24  // minWindow is the smallest input window in rows, unless the series are too short for it.
	maxWindow   = 512 // maxWindow is the largest input window in rows, unless the horizon is longer.
	maxSeason   = 200 // maxSeason is the longest season, in rows, that the input window is extended to cover.
	// maxSmoothed is the largest number of forecast steps for which the model gets an exponential smoothing forecast as
	// an additional input. With more steps, that input would have several times as many rows as the window of past
	// values.
	maxSmoothed = 200
	// maxInputs is the size of a forecasting dataset, counted as the values in all training windows, above which only
	// every n-th window is used.
	maxInputs = 64 << 20
	day       = 86400.0 // in seconds
)

// forecaster chooses the settings of a time series job with "model: auto".
type forecaster struct {
	*draft.AutoJob
	series  *dataset.SeriesProfile
	targets *dataset.SeriesTargets
	classes bool // true if the target is categorical
}

// complete chooses the columns, horizon, splits, window, model and training settings of a time series job with "model:
// auto". The settings depend on each other, so it applies them in several rounds, and inspects the data in between.
func complete(ctx context.Context, a *draft.AutoJob) (err error) {
	f := &forecaster{AutoJob: a}
	if err := f.profileCombined(ctx); err != nil {
		return err
	}
	f.setColumns()
	f.SetRefit()
	if _, err := a.Apply(); err != nil {
		return err
	}
	if f.series, err = dataset.ProfileSeries(ctx, a.Data, a.Root); err != nil {
		return err
	}
	first, last := f.setHorizon()
	heldOut := f.holdOut(last - first + 1)
	if longest := slices.Max(f.series.Lengths); longest-heldOut <= last {
		return nn.Error{Path: "data.horizon", Msg: fmt.Sprintf("the horizon of %d is too long: the longest series has only %d rows, of "+
			"which %d are held out. Use a shorter horizon, or provide more rows",
			last, longest, min(heldOut, longest))}
	}
	if f.series.Irregular {
		f.Set("data.regular", false)
	}
	if _, err := a.Apply(); err != nil {
		return err
	}
	if f.targets, err = dataset.ProfileSeriesTargets(ctx, a.Data, a.Root); err != nil {
		return err
	}
	f.setWindow(first, last, f.median()-heldOut)
	if _, err := a.Apply(); err != nil {
		return err
	}
	f.dismissLeaks()
	fit, err := dataset.FitSeries(ctx, a.Data, a.Root)
	if err != nil {
		return err
	}
	records := f.setStride(fit, heldOut)
	f.setModel(fit, records)
	size := draft.Sizing{Batch: min(max(records/400, 4), 32) * 8, MaxBatch: 2048, EnoughSteps: 4000, Lane: 64}
	a.SetTraining(draft.AutoTraining{Optimizer: object{"lr": 0.003, "weight_decay": 0.1}, Sizing: size, Steps: 2000, MinEpochs: 4, MaxEpochs: f.maxEpochs(fit)}, records)
	return nil
}

func (f *forecaster) options() *dataset.Series { return f.Data.Options.(*dataset.Series) }

// maxEpochs returns the maximum number of epochs. It is lower if the model gets an exponential smoothing forecast and
// reads no table columns besides its targets, because little is then left to learn.
func (f *forecaster) maxEpochs(fit *shard.Manifest) int {
	if f.options().Smoothing && len(fit.Fit.Columns) == len(fit.Fit.Target) {
		return 25
	}
	return 200
}

// median returns the median length of the series, in rows.
func (f *forecaster) median() int { return f.series.Lengths[len(f.series.Lengths)/2] }

// profileCombined infers the column types. If the job aggregates rows by period, every column that is summed, averaged
// or counted is numeric, even if its raw values are constant or are texts such as order names.
func (f *forecaster) profileCombined(ctx context.Context) error {
	o := f.options()
	if o.Period == "" {
		_, err := f.Profile(ctx)
		return err
	}
	types := object{}
	for _, name := range slices.Concat(draft.Texts(f.Value("data.target")), slices.Collect(maps.Keys(o.Combine))) {
		if o.Combine[name] != "last" {
			types[name] = profile.Number
		}
	}
	for name, kind := range o.Columns {
		types[name] = kind
	}
	f.Replace("data.columns", types)
	if _, err := f.Apply(); err != nil {
		return err
	}
	if _, err := f.Profile(ctx); err != nil {
		return err
	}
	for i, c := range f.Table.Columns {
		switch {
		case o.Combine[c.Name] == "count":
			f.Table.Columns[i].Invalid, f.Table.Columns[i].Missing, f.Table.Columns[i].Reason = 0, c.Missing-c.Invalid, "counted"
			f.Table.Warnings = slices.DeleteFunc(f.Table.Warnings, func(w profile.Warning) bool { return w.Column == c.Name })
		case c.Invalid > 0 && c.Numbers == nil && types[c.Name] != nil:
			return nn.Error{Path: "data.combine", Msg: fmt.Sprintf("the values of column %q cannot be combined as numbers, "+
				"because it has values such as %q; set data.combine to count or last for this column%s", c.Name, c.InvalidExample,
				remedy.OnCommandLine("use --combine "+c.Name+"=count"))}
		}
	}
	return nil
}

// setColumns chooses the input columns: numbers, and categories with few values. A target whose categories are all
// numbers is forecast as a number.
func (f *forecaster) setColumns() {
	o := f.options()
	for i := range f.Table.Columns {
		c := &f.Table.Columns[i]
		switch {
		case o.Columns[c.Name] != "":
		case slices.Contains(o.Time, c.Name):
			c.Type, c.Reason = profile.Ignore, "the time"
		case slices.Contains(o.By, c.Name):
			c.Type, c.Reason = profile.Ignore, "names the series"
		case c.Task != "" && c.Type == profile.Category && allNumbers(c.Examples):
			c.Type, c.Task, c.Reason = profile.Number, profile.Regression, "numbers"
		case c.Task != "" || c.Type == profile.Number:
		case c.Type == profile.Ignore:
			f.warnIgnored(*c)
		case c.Type != profile.Category || c.HighCardinality && !slices.Contains(o.Known, c.Name):
			f.warnIgnored(*c)
			c.Type, c.Reason = profile.Ignore, "a forecast reads numbers and small categories"
		}
		if c.Type == profile.Ignore {
			c.Invalid = 0
		}
		f.classes = f.classes || c.Task != "" && c.Type == profile.Category
	}
	options := f.Table.Options()
	f.Replace("data.columns", options["columns"]) // The inferred types already include the types that the job specifies.
	maps.DeleteFunc(options, func(name string, _ any) bool { return name == "columns" || name == "max_categories" })
	f.SetAll("data", options)
	f.SetAll("data", object{"missing": "last", "unknown": "zero"})
}

// dismissLeaks removes warnings that a column leaks the target, unless the column is declared as known in advance. For
// all remaining columns the model sees only past values, which cannot leak the target.
func (f *forecaster) dismissLeaks() {
	for i := range f.Table.Columns {
		c := &f.Table.Columns[i]
		if c.Leak != "" && !slices.Contains(f.options().Known, c.Name) {
			c.Leak = ""
			f.Table.Warnings = slices.DeleteFunc(f.Table.Warnings, func(w profile.Warning) bool { return w.Column == c.Name && w.Kind == finding.Leak })
		}
	}
}

func allNumbers(values []profile.Count) bool {
	return !slices.ContainsFunc(values, func(v profile.Count) bool {
		_, err := strconv.ParseFloat(v.Value, 64)
		return err != nil
	})
}

// setHorizon sets data.horizon, and returns the first and the last forecast step. Numeric targets are forecast for all
// steps up to the horizon, which defaults to the shortest calendar cycle. Categorical targets are forecast for one
// step.
func (f *forecaster) setHorizon() (first, last int) {
	o := f.options()
	first, last = cmp.Or(o.FirstStep, 1), o.Horizon
	if cycles := f.series.Cycles; !f.Has("data.horizon") && len(cycles) > 0 && !f.classes {
		last = max(min(cycles[0], f.median()/10), 1)
	}
	if f.classes {
		first = last
	}
	f.Replace("data.horizon", list{first, last})
	f.Because("data.horizon", "for numbers, the shortest cycle of the calendar, up to a tenth of a series; otherwise one step")
	if f.Has("data.horizon") {
		f.Attribute("data.horizon", defaults.User, "written as its first and last step")
	}
	return first, last
}

// holdOut sets the default test and validation splits, which are the last rows of each series. It returns the number of
// rows that are held out of a series of median length.
func (f *forecaster) holdOut(steps int) (rows int) {
	each := max(f.median()*heldOutPercent/100, steps)
	cut := func(path string, given dataset.Files) {
		switch {
		case !f.Has(path):
			f.Set(path, object{"last": each})
			f.Because(path, "%d %% of the %d rows of the median series, and at least one forecast", heldOutPercent, f.median())
			rows += each
		case given.From != "": // The split starts at a given time. Assume that it has about the default size.
			rows += each
		default:
			rows += int(given.Last) + int(given.Fraction*float64(f.median()-rows))
		}
	}
	cut("data.test", f.Data.Test)
	enough := each*len(f.series.Lengths) >= minHorizons*steps && f.median()-rows-each >= 3*steps
	if enough || f.Has("data.validation") {
		cut("data.validation", f.Data.Validation)
	}
	return rows
}

// setWindow sets the length of the input window, and the inputs that are known in advance, such as the calendar. Its
// parameters are the first and the last forecast step, and the number of training rows in a series of median length.
//
// The window covers four horizons, at least minWindow rows, the short calendar cycles, and two seasons if the season is
// short. It is limited to maxWindow rows and to about half of the training rows, but is never shorter than the
// forecast. A calendar feature is added only if the training rows cover its cycle repeatedly.
func (f *forecaster) setWindow(first, last, rows int) {
	o, s, season := f.options(), f.series, f.targets.Season
	if !f.classes {
		f.SetAll("data", object{"scaling": "window", "season": season})
		f.Because("data.season", "the period found in the targets of the training rows; 1 if they have none")
		// A job with "one_line: false" gets no exponential smoothing, so that its exported ONNX model reads only the window
		// of past values.
		if f.Auto.OneLine && last-first < maxSmoothed {
			f.Set("data.smoothing", true)
		}
	}
	window := max(4*last, minWindow)
	for _, cycle := range append(slices.Clone(s.Cycles), 2*season) {
		if cycle <= maxSeason || cycle == 2*season && season <= maxSeason {
			window = max(window, cycle)
		}
	}
	if window = min(window, maxWindow, (rows-last)/2); window > season {
		window -= window % season
	}
	f.Because("data.window", "four horizons or the short cycles, from about %d to %d rows, if the series are long enough", minWindow, maxWindow)
	steps := last - first + 1
	f.Set("data.window", max(window, steps))
	if f.Has("data.window") && o.Window < steps {
		return // The user's window is shorter than the forecast, so it cannot hold inputs for the future steps.
	}
	// Rows after the last target may hold inputs that are known in advance. Use them only if there are enough to cover
	// the horizon in most series. A smaller number of such rows is taken to be missing targets.
	if len(s.Known) > 0 && s.Future/last > len(s.Lengths)/2 {
		f.Set("data.known", s.Known)
		f.Because("data.known", "these columns have values after the last target")
	}
	var calendar []string
	span := s.Interval * float64(rows)
	for _, c := range []struct {
		name             string
		maxStep, minDays float64
	}{{"hour", day / 2, 2}, {"weekday", day, 28}, {"month", 92 * day, 700}} {
		if s.Interval <= 1.01*c.maxStep && span >= c.minDays*day {
			calendar = append(calendar, c.name)
		}
	}
	if len(calendar) > 0 {
		f.Set("data.calendar", calendar)
		f.Because("data.calendar", "the training rows repeat these cycles")
	}
}

// setStride sets data.stride so that a large dataset uses only every n-th window. It returns the approximate number of
// training windows. The stride is coprime to 24, to 7 and to the season, so that windows start at every hour, weekday
// and position in the season.
func (f *forecaster) setStride(fit *shard.Manifest, heldOut int) (records int) {
	o := f.options()
	for _, rows := range f.series.Lengths {
		records += max(rows-heldOut-o.Window-o.Horizon+1, 0)
	}
	stride := o.Stride
	if n := (records*o.Window*fit.Input.Shape[1] + maxInputs - 1) / maxInputs; n > 1 && !f.Has("data.stride") {
		for stride = n; gcd(stride, 2*3*7*f.targets.Season) > 1; {
			stride++
		}
		f.Set("data.stride", stride)
	}
	return max(records/stride, 1)
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}

// setModel sets the layers, the loss and the metrics.
func (f *forecaster) setModel(fit *shard.Manifest, records int) {
	if f.classes {
		f.Replace("model", list{"flatten", object{"dense": forecastHidden}, "relu", object{"dropout": 0.3}, "dense"})
		f.Set("loss", "cross_entropy")
		f.Set("metrics", list{"accuracy"})
		return
	}
	levels, metrics := []float64{0.1, 0.5, 0.9}, list{"rmse", "mae"}
	if f.Has("loss") {
		levels = f.Net.Quantiles()
	}
	if len(levels) > 1 && !slices.Contains(levels, 0.5) { // Add the median, because an interval needs a point forecast.
		levels = slices.Sorted(slices.Values(append(levels, 0.5)))
	}
	mean := f.Net.Loss.Fields["mean"] != false
	if len(levels) > 0 {
		var quantiles list
		for _, level := range levels {
			quantiles = append(quantiles, level)
		}
		f.Replace("loss", object{"quantile": object{"quantiles": quantiles, "mean": mean}})
	}
	if len(levels) > 1 {
		metrics = append(metrics, "coverage")
		f.Set("calibrate", true)
	}
	f.Set("metrics", metrics)
	f.Replace("model", newForecastNet(f.options(), fit, f.targets, records).build(levels, mean))
}
