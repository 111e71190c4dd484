package language

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
)

func (o *Language) hooks() core.Hooks {
	return core.Hooks{
		Splitter:          o.splitterOf,
		Tokenizers:        o.Tokenizers,
		WithoutTokenizers: func() core.Options { return core.Changed(o, func(c *Language) { c.Tokenizers = nil }) },
		Rules:             o.Rules,
		WithRules:         func(version int) core.Options { return core.Changed(o, func(c *Language) { c.Rules = version }) },
		// This estimate is deliberately low: tokens take more space than their text, but JSON records may have fields
		// that are not read.
		ShardBytes: func(_, bytes int64) int64 { return bytes / 4 },
		Given:      o.given,
	}
}

// splitterOf returns the version of the algorithm that draws held-out records from the training file. That is the given
// version for documents and conversations. It is 0 for plain text, where the end of the text is held out instead.
func (o *Language) splitterOf(train string, given int) int {
	if !o.HasExamples(train) {
		return 0
	}
	return given
}
