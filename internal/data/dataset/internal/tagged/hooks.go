package tagged

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Tagged) hooks() core.Hooks {
	return core.Hooks{
		// This format lacks the first version of the algorithm that draws held-out records.
		Splitter:          func(string, int) int { return core.ExactSplitter },
		Tokenizers:        o.Tokenizers,
		WithoutTokenizers: func() core.Options { return core.Changed(o, func(c *Tagged) { c.Tokenizers = nil }) },
		Given:             func(m *shard.Manifest, _ []string) error { return LayOut(m, o.Tags) },
	}
}
