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
		ShardBytes:    o.shardBytes,
		LayOut:        o.layOut,
	}
}

// shardBytes assumes words of eight bytes, each stored as an input and a target of two bytes.
func (o *Text) shardBytes(_, bytes int64) int64 {
	if o.Stride > o.Length { // it may skip text
		return 0
	}
	return bytes / 2
}

func (o *Text) layOut(m *shard.Manifest) (err error) {
	n := len(m.Fit.Vocabulary)
	m.Input.Tokens, m.Input.Target.Classes = n, n
	m.Planes, err = o.planes(m, true)
	return err
}
