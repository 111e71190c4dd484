package model

import (
	"cmp"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/task/heldout"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// head converts the raw values of one network output to predictions, such as class probabilities or numbers in the
// units of the data.
type head struct {
	Output
	decoder dataset.TargetDecoder
	// ending is the kind of the output's last layer, such as "softmax", and loss is the kind of its loss.
	ending, loss string
	target       int // target is the index of this output's target in Batch.Targets.
	// scaled is the number of target columns that are normalized separately for each record, with that record's own
	// scale and shift. It is 0 if there are none.
	scaled  int
	numbers int // numbers is the number of values in one record's target.
	rules   rules.Version
	// predicts gives the meaning of each output, such as "estimate" or "log_scale", if the loss reads several outputs
	// per target value. Otherwise it is nil.
	predicts []string

	intervals *heldout.Intervals // intervals calibrates the predicted quantiles. It is nil if they are not calibrated.
	threshold *threshold         // threshold is the decision threshold. If it is nil, the most likely class is predicted.
	// thresholds holds the decision threshold of each label of a multi-label output. It is nil for other outputs.
	thresholds []float64
}

// rules returns the model's value of data.rules, the version of the rules by which records are read and predictions are
// labeled.
func (p Parts) rules() rules.Version {
	if p.Job == nil {
		return rules.Default
	}
	return rules.Version(p.Job.Data.Rules())
}

func newHeads(p Parts) []head {
	plan, data := p.Plan, cmp.Or(p.Data, &shard.Manifest{}) // p.Data may be nil if p.Plan is set.
	var heads []head
	targets, describe := dataset.InputOf(data).AllTargets(), tasks.Of(p.Job).Describe
	for _, o := range plan.Outputs() {
		h := head{Output: Output{Name: o.Name, Size: shapes.Size(o.Shape), Quantiles: o.Quantiles}, ending: o.Kind, loss: o.BaseLoss, rules: p.rules(), predicts: o.Predicts}
		h.Means = o.Mean
		if h.Means {
			h.Size -= h.Size / (len(h.Quantiles) + 1)
		}
		var t nn.Target
		if i := slices.IndexFunc(targets, func(t nn.Target) bool { return t.Name == o.Target.Name }); i >= 0 {
			h.target, t, h.numbers = i, targets[i], targets[i].Size()
		}
		o.Target = t
		if describe != nil {
			describe(&h.Output, o)
		}
		if !plan.OwnTarget() { // An autoencoder's outputs stay in the encoding of its inputs, so they need no decoder.
			h.decoder, h.scaled = dataset.NewTargetDecoder(data, t.Name), t.Scaled
			// Arrays may give their class labels as a column, with the shape (N, 1).
			column := p.Job != nil && p.Job.Data.Format == "arrays" && t.Size() == 1 && len(o.Shape) == 1 && o.BaseLoss != "raw" && o.BaseLoss != "multinomial"
			if t.Kind == nn.TargetClass && (len(t.Shape) == 0 || column) {
				h.Classes = classNames(h.decoder, t.Classes)
			}
			for _, c := range data.Fit.Target {
				if t.Name == "" || c.Name == t.Name {
					h.addColumn(c)
				}
			}
		}
		if labels := h.labelNames(); labels != nil {
			h.thresholds = slices.Repeat([]float64{0.5}, len(labels))
			// Older models print columns of labels like plain numbers, and must go on doing so. A model of release 0.12 or
			// later has tune_thresholds in its job or, if it is an exported folder, thresholds in its configuration.
			if p.Job != nil && p.Job.Has("tune_thresholds") || p.storedThresholds(labels) != nil {
				h.Labels = labels
			}
		}
		heads = append(heads, h)
	}
	return heads
}

// addColumn records the names of the values that the head predicts for a target column. The items of a list column are
// treated as labels if the output gives probabilities, and always under the oldest version of data.rules. Otherwise
// each item is an ordinary numeric output.
func (h *head) addColumn(c shard.Column) {
	switch {
	case c.Type != "list":
		h.Columns = append(h.Columns, c.Name)
	case h.givesProbabilities() || !h.rules.LabelsByLoss():
		h.Columns, h.Labels = append(h.Columns, c.Name), c.Categories
	default:
		h.Columns = append(h.Columns, c.Categories...)
	}
}

func (h *head) givesProbabilities() bool {
	return h.loss == "binary_cross_entropy" || h.ending == "sigmoid" || h.ending == "softmax"
}

func classNames(d dataset.TargetDecoder, n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = d.Class(i)
	}
	return names
}

// Outputs describes the model's outputs, in the order in which the job lists them. There is always at least one.
func (m *Model) Outputs() []Output {
	all := make([]Output, len(m.heads))
	for i, h := range m.heads {
		all[i] = Output{Name: h.Name, Columns: slices.Clone(h.Columns), Classes: slices.Clone(h.Classes), Size: h.Size, Labels: slices.Clone(h.Labels), Quantiles: slices.Clone(h.Quantiles), Means: h.Means, Tags: slices.Clone(h.Tags), Recommends: h.Recommends, Positions: slices.Clone(h.Positions)}
	}
	return all
}

// Classifies reports whether the model's first output gives one class for each record.
func (m *Model) Classifies() bool { return m.heads[0].Classes != nil }

// Classes returns the class names of the first output, in order. A class that has no name in the data is named by its
// number.
func (m *Model) Classes() []string {
	if m.Classifies() {
		return slices.Clone(m.heads[0].Classes)
	}
	if tags := m.heads[0].Tags; tags != nil {
		return slices.Clone(tags)
	}
	return classNames(dataset.NewTargetDecoder(m.parts.Data, ""), m.parts.Data.Input.Target.Classes)
}

// decode converts the network's output y for one row of a batch to a prediction.
func (m *Model) decode(h *head, y []float32, b *nn.Batch, row int) OutputPrediction {
	p := OutputPrediction{Name: h.Name}
	target := b.Targets[h.target]
	if target.Mask != nil && (row >= len(target.Mask) || target.Mask[row] == 0) {
		target = nn.Column{}
	}
	if h.Classes == nil {
		y = m.activate(h, y)
		if h.Means {
			var means []float32
			y, means = splitMeans(y, len(h.Quantiles))
			p.Means = h.values(means, b, row)
		}
		p.Values, p.Quantiles = h.predictions(y, b, row), h.Quantiles
		p.Labels = h.labels(p.Values)
		if n := h.targetSize(y); !m.parts.Plan.OwnTarget() && len(target.F32) >= (row+1)*n {
			p.TargetValues = h.values(target.F32[row*n:][:n], b, row)
		}
		return p
	}
	best, probabilities := h.probabilities(y)
	best = h.threshold.choose(best, probabilities)
	p.Classes = make([]Class, len(probabilities))
	for i, v := range probabilities {
		p.Classes[i] = Class{Name: h.decoder.Class(i), Probability: v}
	}
	p.Class, p.Probability = p.Classes[best].Name, p.Classes[best].Probability
	if row < len(target.I32) {
		p.TargetClass = h.decoder.Class(int(target.I32[row]))
	}
	return p
}

// targetSize returns the number of values in the target of a record whose network output is y.
func (h *head) targetSize(y []float32) int {
	if h.loss == "raw" {
		return h.numbers
	}
	return len(y) / max(len(h.Quantiles), len(h.predicts), 1)
}

// splitMeans splits a network output into quantiles and means. For each predicted number, the output holds its
// quantiles followed by one mean. The second argument is the number of quantile levels.
func splitMeans(y []float32, levels int) (quantiles, means []float32) {
	for group := range slices.Chunk(y, levels+1) {
		quantiles, means = append(quantiles, group[:levels]...), append(means, group[levels])
	}
	return quantiles, means
}

// values converts normalized target values for one row of a batch back to the units of the data.
func (h *head) values(y []float32, b *nn.Batch, row int) []float64 {
	values := h.decoder.Values(y)
	for i := 0; h.scaled > 0 && i < len(values); i++ {
		s := b.Scaling[2*(row*h.scaled+i%h.scaled):]
		values[i] = float64(values[i]*float64(s[0])) + float64(s[1])
	}
	return values
}

// predictions converts the network's output y for one row of a batch to the units of the data. It sorts the quantiles
// of each number, so that they never cross, and then calibrates them.
func (h *head) predictions(y []float32, b *nn.Batch, row int) []float64 {
	n := len(h.Quantiles)
	switch {
	case h.loss == "raw": // With the "raw" loss, the output need not be in the target's units, so leave it unscaled.
		return dataset.TargetDecoder{}.Values(y)
	case h.predicts != nil:
		return h.converted(y, b, row)
	case n == 0:
		return h.values(y, b, row)
	}
	values, level := make([]float64, len(y)), make([]float32, len(y)/n)
	for q := range n {
		for i := range level {
			level[i] = y[i*n+q]
		}
		for i, v := range h.values(level, b, row) {
			values[i*n+q] = v
		}
	}
	for group := range slices.Chunk(values, n) {
		slices.Sort(group)
	}
	h.calibrate(values, b, row)
	return values
}

// converted rescales the output y to the units of the data, for a loss that reads several outputs per target value,
// such as an estimate and a log scale. y is a row-major matrix, with one row per entry of h.predicts and one column per
// target value.
func (h *head) converted(y []float32, b *nn.Batch, row int) []float64 {
	n, all := len(y)/len(h.predicts), make([]float64, len(y))
	zeros, ones := h.values(make([]float32, n), b, row), h.values(slices.Repeat([]float32{1}, n), b, row)
	for i := range y {
		v, unit := float64(y[i]), ones[i%n]-zeros[i%n]
		switch h.predicts[i/n] {
		case "estimate", "value":
			v = float64(v*unit) + zeros[i%n]
		case "scale":
			v *= unit
		case "log_scale":
			v += math.Log(unit)
		case "log_variance":
			v += math.Log(unit * unit)
		}
		all[i] = v
	}
	return all
}

// activate applies the sigmoid or softmax that is built into the output's loss, if the network itself outputs logits.
// It returns other outputs unchanged.
func (m *Model) activate(h *head, y []float32) []float32 {
	var out []float32
	switch {
	case m.parts.Plan.Drawn():
		return y
	case h.loss == "binary_cross_entropy" && h.ending != "sigmoid":
		for _, v := range y {
			out = append(out, float32(sigmoid(float64(v))))
		}
	case h.loss == "kl_divergence" && len(h.Columns) > 1:
		_, probabilities := h.probabilities(y)
		for _, p := range probabilities {
			out = append(out, float32(p))
		}
	default:
		return y
	}
	return out
}

// probabilities converts the output y to class probabilities, and also returns the most likely class. y has one value
// per class or, for a binary classifier, a single value for the second class. The values are already probabilities if
// the network ends in softmax or sigmoid, and are logits otherwise.
func (h *head) probabilities(y []float32) (best int, p []float64) {
	if len(y) == 1 {
		second := float64(y[0])
		if h.ending != "sigmoid" {
			second = sigmoid(second)
		}
		if second > 0.5 {
			best = 1
		}
		return best, []float64{1 - second, second}
	}
	for i, v := range y {
		if v > y[best] {
			best = i
		}
	}
	p = make([]float64, len(y))
	if h.ending == "softmax" {
		for i, v := range y {
			p[i] = float64(v)
		}
		return best, p
	}
	sum := 0.0
	for i, v := range y {
		p[i] = math.Exp(float64(v - y[best]))
		sum += p[i]
	}
	for i := range p {
		p[i] /= sum
	}
	return best, p
}

func sigmoid(x float64) float64 { return 1 / (1 + math.Exp(-x)) }
