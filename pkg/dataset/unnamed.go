package dataset

//lint:file-ignore SA1019 this file fills the deprecated fields for the programs that read them

import (
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// unnamedInput describes the input and the target of a manifest, unless they have names.
func unnamedInput(m *shard.Manifest) nn.Input {
	return nn.Input{Shape: m.Input.Shape, Tokens: m.Input.Tokens, Padded: m.Fit.Padded, Target: networkTarget(m, m.Input.Target)}
}

// aliasUnnamed points the deprecated fields of a batch at its unnamed input and target.
func aliasUnnamed(m *shard.Manifest, b *nn.Batch) {
	if len(m.Input.Features) == 0 {
		b.X, b.Tokens = b.Inputs[0].F32, b.Inputs[0].I32
	}
	if len(m.Input.Targets) == 0 {
		b.Y, b.Classes = b.Targets[0].F32, b.Targets[0].I32
	}
}
