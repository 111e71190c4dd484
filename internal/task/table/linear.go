package table

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// A table with many columns and few rows gets a linear model by default. bench/results/default-models.md compares it
// with tuned linear models.

// isLinear reports whether a table with very many columns should get a linear model instead of an ensemble of MLPs.
// That requires fewer than two training records per column of the table's main type, and no text, image or id column,
// which would need more layers. A job that continues a table model is linear if that model has no ensemble.
func (a *auto) isLinear(records int) bool {
	if a.start != nil {
		return !slices.ContainsFunc(a.start.Net.Model, func(l nn.Node) bool { return l.Kind == "ensemble" })
	}
	needsLayers := func(c profile.Column) bool {
		return c.Type == profile.Text || c.Type == profile.Image || c.Type == draft.TypeID
	}
	return records < 2*len(a.columnsOf(a.other)) && !slices.ContainsFunc(a.Table.Columns, needsLayers)
}

// setLinear sets the linear model and its training settings. Training briefly from zero weights regularizes the model
// much like ridge regression. The classes are separated after only a few steps, and label smoothing keeps the training
// going beyond that.
func (n *tableNet) setLinear(inputs map[string][]string, targets []profile.Column, spectrum bool) {
	// An Adam step moves every weight by about the same amount, so the learning rate must fall as the number of weights
	// grows.
	rate := 1.5 / float64(max(len(n.columnsOf(n.other)), defaults.WideColumns))
	t := draft.AutoTraining{LastEpoch: true, Steps: maxTableSteps, MinEpochs: 3, MaxEpochs: 12}
	t.Sizing = draft.Sizing{Batch: 4, MaxBatch: 4096, EnoughSteps: maxTableSteps, Lane: 32}

	vectors := slices.Sorted(maps.Keys(inputs))
	if input := inputOfType(profile.Number); spectrum {
		vectors = append(vectors, n.addSlopes(input, len(inputs[input])))
		rate, t.Batch, t.MaxEpochs = 2*rate, 32, 100
	}
	if len(vectors) > 1 {
		n.add("concat", object{"from": vectors})
	} else {
		n.add("flatten", object{"from": vectors[0]})
	}

	n.linear = true
	n.addHeads("dense", targets)
	n.Replace("model", n.layers)
	n.Because("model", "a linear model suits a table with fewer than two rows for each column")

	t.Optimizer = object{"lr": rounded(rate), "weight_decay": 0}
	n.SetTraining(t, n.records)
	if len(targets) == 1 && targets[0].Task == profile.Multilabel {
		n.raiseBiasRate(draft.Number(t.Optimizer["lr"]))
	}
}

// raiseBiasRate lets the biases of a linear multi-label classifier learn at a rate of 0.05, given the AdamW learning rate
// of the weights. Most labels are rare, and the inputs are centered, so only a large negative bias can express that. At
// the small rate of the weights, the biases would stay near zero, and a rare label's probability near one half.
func (n *tableNet) raiseBiasRate(rate float64) {
	const biasRate = 0.05
	if cmp.Or(n.Net.Optimizer.Kind, "adamw") != "adamw" || rate <= 0 || rate >= biasRate {
		return
	}
	n.Set("groups", list{object{"match": []string{".*bias"}, "lr_factor": rounded(biasRate / rate)}})
	n.Because("groups", "the biases learn faster than the weights, so that they can express how rare a label is")
}

// addSlopes adds layers that compute the standardized differences between neighboring values of a spectrum, and returns
// the name of the result. The raw values are so nearly collinear that gradient descent would take long to find these
// differences.
func (n *tableNet) addSlopes(input string, length int) string {
	left, right, slopes := n.name("left"), n.name("right"), n.name("slopes")
	n.add("slice", object{"from": input, "end": length - 1, "name": left})
	n.add("slice", object{"from": input, "start": 1, "end": length, "name": right})
	n.add("subtract", object{"from": []string{right, left}})
	n.add("batch_norm", object{"affine": false, "epsilon": 1e-7, "name": slopes})
	if n.records > 32 {
		n.Set("drop_last", true)
		n.Because("drop_last", "batch_norm needs whole batches")
	}
	return slopes
}

// isSpectrum reports whether the given numeric columns look like a spectrum, because their means form a smooth curve.
// The median difference between neighboring means must be less than a quarter of the means' median absolute deviation.
func (a *auto) isSpectrum(columns []string) bool {
	var means, steps, distances []float64
	for _, c := range a.columnsOf(profile.Number) { // Both lists are in the table's column order.
		if len(means) < len(columns) && c.Name == columns[len(means)] && c.Numbers != nil {
			means = append(means, c.Numbers.Mean)
		}
	}
	if len(means) < max(len(columns), defaults.WideColumns) || a.Value("data.missing_indicator") == true {
		return false
	}

	middle := median(means)
	for i := 1; i < len(means); i++ {
		steps, distances = append(steps, math.Abs(means[i]-means[i-1])), append(distances, math.Abs(means[i]-middle))
	}
	return 4*median(steps) < median(distances)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
