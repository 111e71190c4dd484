package prepare

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/detmath"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	forecastHidden = 32 // units of the MLPs
	recentRows     = 2  // that the MLP of the past inputs reads
	maxCopies      = 8  // that one concat layer makes
	widthRate      = 3  // the factor of the learning rate of the intervals' width
)

// forecastNet builds the default network of series. Its forecast (targets, steps) is a sum of paths,
// of which those with parameters start at zero:
//
//	naive     the seasonal naive forecast, if that beats the mean of the window
//	linear    a linear map from the window of each target to its steps, shared by the targets (RLinear)
//	ahead     an MLP of what is known of each step in advance
//	recent    an MLP of the last rows of the other inputs
//
// The input is (window, targets | other columns | ahead).
type forecastNet struct {
	series                 *dataset.SeriesTargets
	window, first, last    int // rows, and the steps
	targets, columns, wide int // features of a row: of the targets, up to those ahead, and in all
	known                  bool

	layers list
}

func newForecastNet(o *dataset.Series, fit *shard.Manifest, series *dataset.SeriesTargets) *forecastNet {
	n := &forecastNet{series: series, window: o.Window, first: o.FirstStep, last: o.Horizon,
		targets: len(fit.Fit.Target), wide: fit.Input.Shape[1], known: len(o.Known) > 0}
	for _, c := range fit.Fit.Columns {
		n.columns += c.Width()
	}
	return n
}

func (n *forecastNet) steps() int { return n.last - n.first + 1 }

func (n *forecastNet) add(kind string, fields object) {
	n.layers = append(n.layers, object{kind: fields})
}

// build returns the layers, which predict some quantiles of every target and step.
func (n *forecastNet) build(levels []float64) list {
	n.add("slice", object{"axis": 1, "end": n.targets})
	n.add("transpose", object{"name": "history"})
	paths := slices.Concat(n.addNaive(), n.addAhead(), n.addRecent())
	from := "history"
	if n.known { // lets the linear path take the effect of known inputs out of the history
		from = "history_and_effect"
		n.add("concat", object{"from": []string{"history", "effect"}, "axis": 1, "name": from})
	}
	slow := math.Round(100*min(32/float64(n.window), 1)) / 100 // neighboring rows are alike, so their updates add up
	n.add("dense", object{"units": n.steps(), "init": "zeros", "lr_factor": max(slow, 0.01), "from": from, "name": "linear"})
	if len(paths) > 0 {
		n.add("add", object{"from": append(paths, "linear")})
	}
	n.layers = append(n.layers, "transpose")
	n.add("reshape", object{"shape": list{n.steps() * n.targets, 1}, "name": "forecast"})
	if len(levels) > 1 {
		n.addQuantiles(levels)
	}
	return n.layers
}

// addQuantiles places the quantiles around the forecast, at multiples of a width that is learned for
// every step and target. They start as those of a normal distribution.
func (n *forecastNet) addQuantiles(levels []float64) {
	n.add("scale", object{"initial": 0, "bias": true, "lr_factor": widthRate})
	n.add("softplus", object{"name": "width"})
	var all []string
	for i, level := range levels {
		name := "forecast"
		if level != 0.5 {
			name = fmt.Sprint("quantile_", i+1)
			n.add("scale", object{"initial": normalQuantile(level), "from": "width", "name": name + "_offset"})
			n.add("add", object{"from": []string{"forecast", name + "_offset"}, "name": name})
		}
		all = append(all, name)
	}
	n.add("concat", object{"from": all, "axis": 1})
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
	if !n.series.NaiveBeatsMean((middle+season-1)/season*season, n.window) {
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
		n.add("slice", object{"axis": 1, "start": n.columns, "from": "input"})
	} else {
		n.add("slice", object{"start": n.window - n.steps(), "from": "input"})
		n.add("slice", object{"axis": 1, "start": n.columns})
	}
	n.layers = append(n.layers, object{"dense": forecastHidden}, "relu")
	n.add("dense", object{"units": n.targets, "init": "zeros"})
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
	n.add("slice", object{"start": max(n.window-recentRows, 0), "from": "input"})
	n.add("slice", object{"axis": 1, "end": n.columns})
	n.layers = append(n.layers, "flatten", object{"dense": forecastHidden}, "relu", object{"dropout": 0.2})
	n.add("dense", object{"units": n.targets * n.steps(), "init": "zeros", "lr_factor": 0.3})
	n.add("reshape", object{"shape": list{n.targets, n.steps()}, "name": "recent"})
	return []string{"recent"}
}
