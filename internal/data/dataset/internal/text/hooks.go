package text

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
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

// shardBytes returns a low estimate of the encoded size of a text with the given number of bytes. It assumes that a
// word takes eight bytes of text, and is stored as a two-byte input and a two-byte target.
func (o *Text) shardBytes(_, bytes int64) int64 {
	if o.Stride > o.Length { // The windows skip parts of the text, so the usual estimate could be too high.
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
