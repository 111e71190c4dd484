package dataset

import (
	"math"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// InputOf returns what a network needs to know of the records of a manifest.
func InputOf(m *shard.Manifest) nn.Input {
	in := unnamedInput(m)
	for _, f := range m.Input.Features {
		in.Features = append(in.Features, nn.Feature{Name: f.Name, Value: nn.Value{Shape: f.Shape, Tokens: f.Tokens, Variable: f.Variable},
			Unpooled: f.Unpooled, Unknown: unknownTokens(m.Fit, f)})
	}
	for _, t := range m.Input.Targets {
		in.Targets = append(in.Targets, networkTarget(m, t))
	}
	return in
}

// unknownTokens returns the token by which an input marks text outside its vocabulary, if it has one.
func unknownTokens(fit shard.Fit, f shard.Feature) []int32 {
	switch t := fit.TokenizerOf(f.Name); {
	case t == nil && f.Variable && len(fit.Vocabulary) > 0:
		return []int32{encoder.UnknownToken}
	case t != nil && t.Loaded != nil:
		// Byte-level tokenizers know every text, and give this role to a token that has another too.
		if s := t.Loaded.Special(); s.Unknown >= 0 && s.Unknown != s.EOS && s.Unknown != s.Pad {
			return []int32{s.Unknown}
		}
	}
	return nil
}

// withLabels replaces a list target by a column of 0 and 1 for each of its labels.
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
	out := nn.Target{Name: t.Name, Kind: nn.TargetKind(t.Kind), Classes: t.Classes, Names: classes, Shape: t.Shape, Along: t.Along,
		Scaled: t.Scaled, Incomplete: t.Incomplete}
	low, high := math.Inf(1), math.Inf(-1)
	for _, c := range numbers { // they share their scale
		out.Scale = c.Scale
		low, high = min(low, (c.Low-c.Shift)/c.Scale), max(high, (c.High-c.Shift)/c.Scale)
	}
	if low < high {
		out.Low, out.High = low, high
	}
	return out
}

// TargetDecoder turns the numbers of a network into the class names and units of one target.
type TargetDecoder struct {
	classes encoder.Categories
	numbers []shard.Column
}

// NewTargetDecoder returns the decoder of the target with a name, or of the only, unnamed one.
func NewTargetDecoder(m *shard.Manifest, name string) TargetDecoder {
	numbers, classes := targetFit(m, name)
	if len(classes) == 0 && len(numbers) == 0 {
		classes = m.Fit.Vocabulary // the next token
	}
	return TargetDecoder{encoder.NewCategories(classes), numbers}
}

// Class returns the name of class i. A class without a name is called by its number.
func (d TargetDecoder) Class(i int) string { return d.classes.Decode(i) }

// Values returns y in the units of the data. The zero TargetDecoder does not scale them. The steps of a
// forecast each have all columns.
func (d TargetDecoder) Values(y []float32) []float64 {
	out := make([]float64, len(y))
	for i, v := range y {
		if out[i] = float64(v); len(d.numbers) > 0 {
			out[i] = encoder.Decode(&d.numbers[i%len(d.numbers)], v)
		}
	}
	return out
}
