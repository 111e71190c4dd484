package forecast

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	forecastHidden = 32   // units of the MLPs
	recentRows     = 2    // that the MLP of the past inputs reads
	ampleHorizons  = 3000 // in the training rows; with fewer, corrections of smoothing are learned more slowly
	maxCopies      = 8    // that one concat layer makes
	widthRate      = 3    // the factor of the learning rate of the intervals' width, without smoothing
)

// forecastNet builds the default network of series. Its forecast (targets, steps) is a sum of paths,
// of which those with parameters start at zero:
//
//	smoothed  the forecast of data.smoothing
//	naive     without that, the seasonal naive forecast, if it beats the mean of the window
//	linear    a linear map from the window of each target to its steps, shared by the targets (RLinear)
//	ahead     an MLP of what is known of each step in advance
//	recent    an MLP of the last rows of the other inputs
//
// The input is (window | rows of smoothing, targets | other columns | ahead).
type forecastNet struct {
	series                 *dataset.SeriesTargets
	window, first, last    int // rows, and the steps
	targets, columns, wide int // features of a row: of the targets, up to those ahead, and in all
	blocks                 int // rows of smoothing for each step, or 0
	known                  bool
	pathRate               float64 // the factor of the learning rate of the paths linear and ahead

	layers list
}

func newForecastNet(o *dataset.Series, fit *shard.Manifest, series *dataset.SeriesTargets, records int) *forecastNet {
	n := &forecastNet{series: series, window: o.Window, first: o.FirstStep, last: o.Horizon,
		targets: len(fit.Fit.Target), wide: fit.Input.Shape[1], known: len(o.Known) > 0, pathRate: 1}
	for _, c := range fit.Fit.Columns {
		n.columns += c.Width()
	}
	if n.blocks = (fit.Input.Shape[0] - n.window) / n.steps(); n.blocks > 0 {
		n.pathRate = min(float64(records*n.targets)/float64(n.steps()*ampleHorizons), 1)
	}
	return n
}

func (n *forecastNet) steps() int { return n.last - n.first + 1 }

func (n *forecastNet) add(kind string, fields object) {
	n.layers = append(n.layers, object{kind: fields})
}

// rate returns a factor of a learning rate as a job file should have it.
func rate(factor float64) float64 { return max(math.Round(1000*factor), 1) / 1000 }

// build returns the layers. For every step and target they predict some quantiles and, if asked, the mean; or
// without levels one number.
func (n *forecastNet) build(levels []float64, mean bool) list {
	n.add("slice", object{"end": n.window, "name": "window"})
	n.add("slice", object{"axis": 1, "end": n.targets})
	n.add("transpose", object{"name": "history"})
	paths := slices.Concat(n.addNaive(), n.addAhead(), n.addRecent())
	from := "history"
	if n.known { // lets the linear path take the effect of known inputs out of the history
		from = "history_and_effect"
		n.add("concat", object{"from": []string{"history", "effect"}, "axis": 1, "name": from})
	}
	slow := min(32/float64(n.window), 1) // neighboring rows are alike, so their updates add up
	n.add("dense", object{"units": n.steps(), "init": "zeros", "lr_factor": rate(slow * n.pathRate), "from": from, "name": "linear"})
	if len(paths) > 0 {
		n.add("add", object{"from": append(paths, "linear")})
	}
	n.layers = append(n.layers, "transpose")
	n.add("reshape", object{"shape": list{n.steps() * n.targets, 1}, "name": "paths"})
	n.addOutputs(levels, mean)
	return n.layers
}

// addOutputs adds the outputs (steps * targets, quantiles | mean). They start as those of a normal
// distribution around the forecast. Each then learns a correction of its own from the parts of the
// forecast, so that the median of intermittent demand can be 0 while its mean is not.
func (n *forecastNet) addOutputs(levels []float64, mean bool) {
	forecast, parts := "paths", []string{"paths", "width"}
	if n.blocks > 0 {
		forecast, parts = "forecast", []string{"paths", "smoothing"}
		n.add("slice", object{"start": n.window, "from": "input"})
		n.add("slice", object{"axis": 1, "end": n.targets})
		n.add("reshape", object{"shape": list{n.blocks, n.steps() * n.targets}})
		n.add("transpose", object{"name": "smoothing"})
		n.add("slice", object{"axis": 1, "end": 1, "name": "smoothed"})
		n.add("add", object{"from": []string{"smoothed", "paths"}, "name": forecast})
	}
	switch {
	case len(levels) == 0 && n.blocks == 0:
		return
	case len(levels) == 0:
	case n.blocks > 0:
		n.add("slice", object{"axis": 1, "start": n.blocks - 1, "from": "smoothing"})
		n.add("scale", object{"name": "width"})
	default:
		n.add("scale", object{"initial": 0, "bias": true, "lr_factor": widthRate})
		n.add("softplus", object{"name": "width"})
	}
	var normal list
	if len(levels) > 0 {
		for _, level := range levels {
			normal = append(normal, normalQuantile(level))
		}
		if mean {
			normal = append(normal, 0)
		}
		n.add("values", object{"of": normal, "name": "normal"})
		n.add("multiply", object{"from": []string{"width", "normal"}, "name": "offsets"})
		n.add("add", object{"from": []string{forecast, "offsets"}, "broadcast": true, "name": "distribution"})
		forecast = "distribution"
	}
	n.add("concat", object{"from": parts, "axis": 1})
	n.add("dense", object{"units": max(len(normal), 1), "init": "zeros", "name": "correction"})
	n.add("add", object{"from": []string{forecast, "correction"}})
}

// normalQuantile approximates a quantile of the standard normal distribution to two decimals, by Tukey's
// lambda distribution. The bits of math.Erfinv depend on the architecture.
func normalQuantile(level float64) float64 {
	power := func(p float64) float64 { return detmath.Exp(float64(0.14 * detmath.Log(p))) }
	return math.Round(491*(power(level)-power(1-level))) / 100
}

// addNaive adds the path that repeats the last season, or the last value. Like the others it returns
// its name, if there is such a path.
func (n *forecastNet) addNaive() []string {
	season := n.series.Season
	if season > n.window {
		season = 1
	}
	middle := (n.first + n.last) / 2
	if n.blocks > 0 || !n.series.NaiveBeatsMean((middle+season-1)/season*season, n.window) {
		return nil
	}
	from := "season"
	n.add("slice", object{"axis": 1, "start": n.window - season, "name": from})
	for rows := season; rows < n.last; {
		copies := min((n.last+rows-1)/rows, maxCopies)
		rows *= copies
		name := fmt.Sprint("season_", rows)
		n.add("concat", object{"from": slices.Repeat([]string{from}, copies), "axis": 1, "name": name})
		from = name
	}
	n.add("slice", object{"axis": 1, "start": n.first - 1, "end": n.last, "name": "naive"})
	return []string{"naive"}
}

// addAhead adds the path of the known columns and the calendar.
func (n *forecastNet) addAhead() []string {
	if n.columns == n.wide {
		return nil
	}
	if n.known { // the effect on all rows of the window
		n.add("slice", object{"axis": 1, "start": n.columns, "from": "window"})
	} else {
		n.add("slice", object{"start": n.window - n.steps(), "from": "window"})
		n.add("slice", object{"axis": 1, "start": n.columns})
	}
	n.layers = append(n.layers, object{"dense": forecastHidden}, "relu")
	n.add("dense", object{"units": n.targets, "init": "zeros", "lr_factor": rate(n.pathRate)})
	if n.known {
		n.add("transpose", object{"name": "effect"})
		n.add("slice", object{"axis": 1, "start": n.window - n.steps(), "name": "ahead"})
	} else {
		n.add("transpose", object{"name": "ahead"})
	}
	return []string{"ahead"}
}

// addRecent adds the path of the inputs that are not targets.
func (n *forecastNet) addRecent() []string {
	if n.columns == n.targets {
		return nil
	}
	n.add("slice", object{"start": max(n.window-recentRows, 0), "from": "window"})
	n.add("slice", object{"axis": 1, "end": n.columns})
	n.layers = append(n.layers, "flatten", object{"dense": forecastHidden}, "relu", object{"dropout": 0.2})
	n.add("dense", object{"units": n.targets * n.steps(), "init": "zeros", "lr_factor": 0.3})
	n.add("reshape", object{"shape": list{n.targets, n.steps()}, "name": "recent"})
	return []string{"recent"}
}
