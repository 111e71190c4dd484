package text

import (
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Text) hooks() core.Hooks {
	return core.Hooks{
		As: func(fit shard.Fit) core.Options {
			return core.Changed(o, func(c *Text) { c.Tokens = core.FittedTokens(o.Tokens, fit) })
		},
		MaxVocabulary: func() int { return core.TokensWithDefaults(o.Tokens, "char", 128).Vocabulary },
		LayOut:        o.layOut,
	}
}

func (o *Text) layOut(m *shard.Manifest) (err error) {
	n := len(m.Fit.Vocabulary)
	m.Input.Tokens, m.Input.Target.Classes = n, n
	m.Planes, err = o.planes(m, true)
	return err
}
