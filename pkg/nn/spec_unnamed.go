package nn

// Records with one input and one target need no names: Input.Shape, Input.Tokens and Input.Target
// describe them, and Batch.X, Tokens, Classes and Y hold them. This file adapts that form to
// the named one, which is all that the engine knows.

// inputName is the name of an unnamed input in the from of layers.
const inputName = "input"

// AllFeatures returns Features or, for an unnamed input, one feature called "input".
func (in Input) AllFeatures() []Feature {
	if len(in.Features) > 0 {
		return in.Features
	}
	return []Feature{{Name: inputName, Value: Value{Shape: in.Shape, Tokens: in.Tokens}}}
}

// AllTargets returns Targets or, if there are none, Target alone.
func (in Input) AllTargets() []Target {
	if len(in.Targets) > 0 {
		return in.Targets
	}
	return []Target{in.Target}
}

// input returns the column of Plan.features[i].
func (p *Plan) input(b *Batch, i int) Column {
	if len(p.in.Features) > 0 {
		return b.Inputs[i]
	}
	return Column{F32: b.X, I32: b.Tokens}
}

// target returns the column of Plan.targets[i].
func (p *Plan) target(b *Batch, i int) Column {
	if len(p.in.Targets) > 0 {
		return b.Targets[i]
	}
	return Column{F32: b.Y, I32: b.Classes}
}
