package forecast

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	forecastHidden = 32 // forecastHidden is the number of hidden units in the MLPs.
	recentRows     = 2  // recentRows is the number of most recent rows that the MLP for the non-target inputs reads.
	// The network learns corrections to an exponential smoothing forecast. They get a lower learning rate if the
	// training data span fewer than ampleHorizons forecast horizons.
	ampleHorizons = 3000
	// The seasonal naive forecast repeats the last season with concat layers. maxCopies is the largest number of
	// repetitions that one such layer joins.
	maxCopies = 8
	// widthRate is the learning rate factor for the width of the prediction intervals. It applies to models that get no
	// exponential smoothing forecast as input.
	widthRate = 3
)

// forecastNet builds the default network for time series. Its forecast has one value for each target and step, and is
// the sum of the following paths. Paths with parameters start with an output of zero.
//
//	smoothed  the exponential smoothing forecast from data.smoothing
//	naive     without smoothing, the seasonal naive forecast, if it beats the mean of the window
//	linear    a linear map from each target's window to its steps, shared by the targets (RLinear)
//	ahead     an MLP on the inputs that are known in advance for each step
//	recent    an MLP on the last rows of the other inputs
//
// The input is a matrix. Its rows are the window, followed by the rows from smoothing. Its columns are the targets, the
// other input columns, and the features that are known in advance.
type forecastNet struct {
	series              *dataset.SeriesTargets
	window, first, last int // window is the number of input rows. first and last are the first and last forecast step.
	// These fields divide the features of an input row into three ranges. The features [0, targets) are the targets.
	// The features [targets, columns) are the other inputs of which only the past is known. The features [columns,
	// wide) are known in advance, and wide is the total number of features.
	targets, columns, wide int
	blocks                 int // number of input rows from exponential smoothing per forecast step, or 0
	known                  bool
	// pathRate is the learning rate factor of two branches of the network: the linear map from the targets' history,
	// and the MLP on the inputs that are known in advance.
	pathRate float64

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

// rate rounds a learning rate factor to three decimals for the job file, with a minimum of 0.001.
func rate(factor float64) float64 { return max(math.Round(1000*factor), 1) / 1000 }

// build returns the network's layers. For every step and target, the network predicts the given quantile levels and, if
// requested, the mean. Without levels, it predicts a single value.
func (n *forecastNet) build(levels []float64, mean bool) list {
	n.add("slice", object{"end": n.window, "name": "window"})
	n.add("slice", object{"axis": 1, "end": n.targets})
	n.add("transpose", object{"name": "history"})
	paths := slices.Concat(n.addNaive(), n.addAhead(), n.addRecent())
	from := "history"
	// Give the network's linear branch the estimated effect of the inputs that are known in advance, so that it can
	// subtract that effect from the targets' history.
	if n.known {
		from = "history_and_effect"
		n.add("concat", object{"from": []string{"history", "effect"}, "axis": 1, "name": from})
	}
	// Lower the rate for long windows: neighboring rows are similar, so the updates of their weights add up.
	slow := min(32/float64(n.window), 1)
	n.add("dense", object{"units": n.steps(), "init": "zeros", "lr_factor": rate(slow * n.pathRate), "from": from, "name": "linear"})
	if len(paths) > 0 {
		n.add("add", object{"from": append(paths, "linear")})
	}
	n.layers = append(n.layers, "transpose")
	n.add("reshape", object{"shape": list{n.steps() * n.targets, 1}, "name": "paths"})
	n.addOutputs(levels, mean)
	return n.layers
}

// addOutputs adds the output layers. Their result has one row for each step and target, which holds the quantiles
// followed by the mean. The outputs are initialized to describe a normal distribution around the forecast. Each output
// then learns its own correction from the components of the forecast. For intermittent demand, this lets the median be
// 0 while the mean is not.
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

// normalQuantile approximates a quantile of the standard normal distribution to two decimals, using Tukey's lambda
// distribution. It avoids math.Erfinv, whose result is not bit-identical across CPU architectures.
func normalQuantile(level float64) float64 {
	power := func(p float64) float64 { return detmath.Exp(float64(0.14 * detmath.Log(p))) }
	return math.Round(491*(power(level)-power(1-level))) / 100
}

// addNaive adds the seasonal naive forecast, which repeats the last season or the last value. It returns the name of
// its last layer, or nil if it adds nothing.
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

// addAhead adds an MLP on the inputs that are known in advance, including the calendar. It returns the name of its last
// layer, or nil if there are no such inputs.
func (n *forecastNet) addAhead() []string {
	if n.columns == n.wide {
		return nil
	}
	// Compute the effect of the inputs that are known in advance on all rows of the window, because the network's
	// linear branch uses it too.
	if n.known {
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

// addRecent adds an MLP on the last rows of the window, for jobs with inputs besides their targets. It returns the name
// of its last layer, or nil if there are no such inputs.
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
