package tables

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *CSV) hooks() core.Hooks {
	return core.Hooks{
		NamedFiles: func(ctx context.Context, e *core.Env, s core.Split) ([]string, error) {
			return ImageFiles(ctx, o, e, s)
		},
		Parts:             o.textFiles,
		Splitter:          func(_ string, given int) int { return given },
		ShardBytes:        o.shardBytes,
		BitDepth:          o.image().BitDepth,
		BlackLevel:        o.image().BlackLevel,
		BlackBackground:   o.image().Black,
		PixelFields:       "data.image.",
		Groups:            true,
		NumericStrata:     func() bool { return ColumnType(o, ClassTarget(o)) != core.ColCategory },
		Prompt:            o.promptOf,
		Tokenizers:        o.Tokenizers,
		WithoutTokenizers: func() core.Options { return core.Changed(o, func(c *CSV) { c.Tokenizers = nil }) },
		Rules:             o.Rules,
		WithRules:         func(version int) core.Options { return core.Changed(o, func(c *CSV) { c.Rules = version }) },
		As: func(fit shard.Fit) core.Options {
			return core.Changed(o, func(c *CSV) { c.Text = core.FittedTokens(o.Text, fit) })
		},
		Given:         o.given,
		MaxVocabulary: o.maxVocabulary,
		Positive:      o.Positive,
		LayOut:        func(m *shard.Manifest) error { return LayOut(WithDefaults(o), m) },
	}
}

// textFiles returns the paths of the files of a split if each of its rows is a text file, and otherwise nil.
func (o *CSV) textFiles(ctx context.Context, e *core.Env, s core.Split) (paths []string, err error) {
	if !o.TextFiles {
		return nil, nil
	}
	files, _, err := tablefile.List(ctx, e.Dir, tablefile.File{Field: s.Path, Name: s.Files.Path}, &tablefile.Options{TextFiles: true})
	for _, f := range files {
		if f.IsText {
			paths = append(paths, e.Resolve(f.Name))
		}
	}
	return paths, err
}

// shardBytes returns a low estimate of the dataset's encoded size. It counts only the image files, because the size of
// a table file is a poor guide to the size of its encoded records.
func (o *CSV) shardBytes(files, _ int64) int64 {
	const tables = 3 // Up to three of the files are tables rather than images, one for each split.
	if o.Image == nil {
		return 0
	}
	return max(files-tables, 0) * images.PixelBytes(o.Image)
}

// given describes the model's inputs in the manifest m without reading any training data. If the job has pretrained
// tokenizers, the inputs are the text columns that they encode. Otherwise the inputs are the listed columns, as
// unscaled numbers.
func (o *CSV) given(m *shard.Manifest, columns []string) error {
	if len(o.Tokenizers) > 0 {
		return o.givenTexts(m)
	}
	m.Input.Shape = []int{len(columns)}
	for _, name := range columns {
		m.Fit.Columns = append(m.Fit.Columns, shard.Column{Name: name, Type: core.ColNumber, Scale: 1})
	}
	return nil
}

func (o *CSV) maxVocabulary() int {
	// A model with named inputs keeps the size of its embedding tables, unless the job sets start.grow.
	if len(o.Inputs) > 0 {
		return 0
	}
	return WithDefaults(o).Text.Vocabulary
}
