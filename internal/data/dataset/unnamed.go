package dataset

//lint:file-ignore SA1019 this file fills the deprecated fields for the programs that read them

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// A manifest stores a single unnamed input or target in different fields than named inputs and targets. This file
// converts between the two, so that users of InputOf and of batches do not have to handle both cases.

// unnamedInput returns an nn.Input with the manifest's unnamed input and target. Named inputs and targets are not
// included.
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
