package dataset

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// InputOf returns the description of a manifest's inputs and targets that is needed to build a network for them.
func InputOf(m *shard.Manifest) nn.Input {
	// A manifest stores a single unnamed input or target in different fields than named ones.
	var in nn.Input
	if len(m.Input.Features) == 0 {
		in.Features = []nn.Feature{unnamedFeature(m)}
	}
	if len(m.Input.Targets) == 0 {
		in.Targets = []nn.Target{networkTarget(m, m.Input.Target)}
	}

	for _, f := range m.Input.Features {
		in.Features = append(in.Features, nn.Feature{Name: f.Name, Value: nn.Value{Shape: f.Shape, Tokens: f.Tokens, Variable: f.Variable},
			Unpooled: f.Unpooled, Unknown: unknownTokens(m.Fit, f)})
	}
	for _, t := range m.Input.Targets {
		in.Targets = append(in.Targets, networkTarget(m, t))
	}
	return in
}

// unnamedFeature describes the input of a dataset that does not name its inputs.
func unnamedFeature(m *shard.Manifest) nn.Feature {
	v := nn.Value{Shape: m.Input.Shape, Tokens: m.Input.Tokens}
	if m.Fit.Padded && v.Tokens > 0 && len(v.Shape) == 1 && v.Shape[0] > 0 {
		v.Padding = record.PaddedTokens(v.Shape[0])
	}
	return nn.Feature{Name: record.InputName, Value: v}
}

// unknownTokens returns the id of the unknown token, which replaces text outside the vocabulary of input f. It returns
// nil if the input has no such token.
func unknownTokens(fit shard.Fit, f shard.Feature) []int32 {
	switch t := fit.TokenizerOf(f.Name); {
	case t == nil && f.Variable && len(fit.Vocabulary) > 0:
		return []int32{encoder.UnknownToken}
	case t != nil && t.Loaded != nil:
		// A byte-level tokenizer can encode any text, so it needs no unknown token. Its configuration may still assign
		// that role to the end or padding token, which must not be treated as unknown here.
		if s := t.Loaded.Special(); s.Unknown >= 0 && s.Unknown != s.EOS && s.Unknown != s.Pad {
			return []int32{s.Unknown}
		}
	}
	return nil
}

// withLabels expands a multi-label target into one numeric 0/1 column per label. Other targets are returned unchanged.
func withLabels(target []shard.Column) []shard.Column {
	if len(target) != 1 || target[0].Type != core.ColList {
		return target
	}
	var labels []shard.Column
	for _, name := range target[0].Categories {
		labels = append(labels, shard.Column{Name: name, Type: core.ColNumber, Scale: 1, High: 1})
	}
	return labels
}

func networkTarget(m *shard.Manifest, t shard.Target) nn.Target {
	numbers, classes := targetFit(m, t.Name)
	out := nn.Target{Name: t.Name, Kind: record.TargetKind(t.Kind), Classes: t.Classes, Names: classes, Shape: t.Shape, Along: t.Along,
		Scaled: t.Scaled, Incomplete: t.Incomplete}
	low, high := math.Inf(1), math.Inf(-1)
	for _, c := range numbers { // All columns of a target have the same scale.
		out.Scale = c.Scale
		low, high = min(low, (c.Low-c.Shift)/c.Scale), max(high, (c.High-c.Shift)/c.Scale)
	}
	if low < high {
		out.Low, out.High = low, high
	}
	return out
}

// TargetDecoder converts a network's outputs for one target back to class names, or to numbers in the units of the
// data.
type TargetDecoder struct {
	classes encoder.Categories
	numbers []shard.Column
}

// NewTargetDecoder returns the decoder for the named target. If the manifest has a single target without a name, name
// is ignored.
func NewTargetDecoder(m *shard.Manifest, name string) TargetDecoder {
	numbers, classes := targetFit(m, name)
	if len(classes) == 0 && len(numbers) == 0 {
		classes = m.Fit.Vocabulary // The model predicts the next token, so its classes are the vocabulary.
	}
	return TargetDecoder{encoder.NewCategories(classes), numbers}
}

// Class returns the name of class i. If the class has no name, it returns the index as a string.
func (d TargetDecoder) Class(i int) string { return d.classes.Decode(i) }

// Values converts the outputs y to the units of the data. For a forecast, y holds all target columns of the first step,
// then all columns of the next step, and so on. The zero TargetDecoder returns the values unscaled.
func (d TargetDecoder) Values(y []float32) []float64 {
	out := make([]float64, len(y))
	for i, v := range y {
		out[i] = float64(v)
		if len(d.numbers) > 0 {
			out[i] = encoder.Decode(&d.numbers[i%len(d.numbers)], v)
		}
	}
	return out
}

// targetFit returns the fitted encoding of the named target: its columns if the target is numeric, or its class names
// otherwise.
func targetFit(m *shard.Manifest, name string) (numbers []shard.Column, classes []string) {
	if len(m.Input.Targets) == 0 {
		return withLabels(m.Fit.Target), m.Fit.Classes
	}
	for _, c := range m.Fit.Target {
		if c.Name == name && c.Type == core.ColCategory {
			return nil, c.Categories
		} else if c.Name == name {
			return withLabels([]shard.Column{c}), nil
		}
	}
	return nil, nil
}
