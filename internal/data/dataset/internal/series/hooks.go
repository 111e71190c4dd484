package series

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Series) hooks() core.Hooks {
	return core.Hooks{
		Tokenizers: o.Tokenizers,
		Rules:      o.Rules,
		WithRules:  func(version int) core.Options { return core.Changed(o, func(c *Series) { c.Rules = version }) },
		As:         func(fit shard.Fit) core.Options { return Fitted(o, fit) },
		Continue:   func(m, old *shard.Manifest) error { return ContinueScaling(o, m, old) },
		LayOut:     func(m *shard.Manifest) error { return LayOut(o, m) },
	}
}
