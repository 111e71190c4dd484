package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// These are the names of the prompts that every text embedding model has. The prompts themselves may be empty.
const (
	queryPrompt    = "query"
	documentPrompt = "document"
	defaultPrompt  = "default"
)

// embedsText reports whether the model turns one text into an embedding.
func (m *Model) embedsText() bool {
	p := m.parts
	if p.Job == nil || p.Data == nil || len(p.Data.Fit.Columns) != 1 || p.Data.Fit.Columns[0].Type != "text" {
		return false
	}
	all := p.Job.Pretrained
	return m.Embeds() || len(all) == 1 && all[0].Last && all[0].Output == pretrained.Embedding
}

// Prompts returns the prompts that a text embedding model can prepend to a text, by name. They include "query",
// "document" and "default", which may be empty, and any others that the model's job or folder defines. Prompts returns
// nil for other kinds of model.
func (m *Model) Prompts() map[string]string {
	if !m.embedsText() {
		return nil
	}
	all, root := map[string]string{}, cmp.Or(m.pairs, m).parts
	if table, ok := root.Job.Data.Options.(*dataset.CSV); ok && table.Prompts != nil {
		maps.Copy(all, table.Prompts)
	} else if len(root.Data.Fit.Tokenizers) > 0 {
		all[defaultPrompt] = root.Data.Fit.Tokenizers[0].Prompt
	}
	fallback, hasDefault := all[defaultPrompt]
	for _, name := range []string{queryPrompt, documentPrompt, defaultPrompt} {
		if _, ok := all[name]; !ok {
			all[name] = fallback
		}
	}
	// If queries and documents have the same prompt, the model was trained with no other, so make that prompt the
	// default.
	if !hasDefault && all[queryPrompt] == all[documentPrompt] {
		all[defaultPrompt] = all[queryPrompt]
	}
	return all
}

// DataWithPrompt is like [Model.Data], but the returned manifest prepends the named prompt to each text. name is a key
// of [Model.Prompts], or "passage" as an alias for "document".
func (m *Model) DataWithPrompt(name string) (*shard.Manifest, error) {
	prompts := m.Prompts()
	if _, own := prompts[name]; name == "passage" && !own {
		name = documentPrompt
	}
	prompt, ok := prompts[name]
	switch {
	case prompts == nil:
		return nil, fmt.Errorf("%s is not a text embedding model, so it has no prompt %q", m.Name(), name)
	case !ok:
		return nil, fmt.Errorf("%s has no prompt %q; expected one of %s", m.Name(), name, strings.Join(slices.Sorted(maps.Keys(prompts)), ", "))
	case len(m.parts.Data.Fit.Tokenizers) == 0 || m.parts.Data.Fit.Tokenizers[0].Prompt == prompt:
		return m.parts.Data, nil
	}
	data := *m.parts.Data
	t, feature := data.Fit.Tokenizers[0].WithPrompt(prompt), data.Input.Features[0]
	feature.Unpooled = t.Unpooled
	data.Fit.Tokenizers, data.Input.Features = []shard.Tokenizer{t}, []shard.Feature{feature}
	return &data, nil
}
