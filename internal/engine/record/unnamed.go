package record

// This file supports the deprecated record format, which has one unnamed input and one unnamed target, by translating
// it to named features and targets. No other file reads the deprecated fields of Input and Batch.

// InputName is the name by which a layer's "from" field refers to an unnamed input.
const InputName = "input"

// AllFeatures returns the inputs of a record. That is the field Features or, for the deprecated unnamed input, one
// feature called "input".
func (in Input) AllFeatures() []Feature {
	if len(in.Features) > 0 {
		return in.Features
	}
	v := Value{Shape: in.Shape, Tokens: in.Tokens}
	if in.Padded && in.Tokens > 0 && len(in.Shape) == 1 && in.Shape[0] > 0 {
		v.Padding = PaddedTokens(in.Shape[0])
	}
	return []Feature{{Name: InputName, Value: v}}
}

// AllTargets returns Targets. If that is empty, it returns a list that holds only the deprecated field Target.
func (in Input) AllTargets() []Target {
	if len(in.Targets) > 0 {
		return in.Targets
	}
	return []Target{in.Target}
}

// Columns returns the number of inputs and of targets in a batch.
func (b *Batch) Columns() (inputs, targets int) { return max(len(b.Inputs), 1), max(len(b.Targets), 1) }

// Input returns the column of feature i.
func (b *Batch) Input(i int) Column { return column(b.Inputs, i, b.X, b.Tokens) }

// Target returns the column of target i.
func (b *Batch) Target(i int) Column { return column(b.Targets, i, b.Y, b.Classes) }

// column returns the i-th input or target column of a batch. f32 and i32 are the batch's deprecated fields for an
// unnamed input or target. If they are set, and the batch has at most one column, of fixed size, they replace the
// column's data. They take precedence because older programs modify them in batches that have both forms.
func column(named []Column, i int, f32 []float32, i32 []int32) (c Column) {
	if i < len(named) {
		c = named[i]
	}
	if len(named) <= 1 && c.Offsets == nil && (f32 != nil || i32 != nil) {
		c.F32, c.I32 = f32, i32
	}
	return c
}
