package model

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Embeds reports whether the model was trained with the contrastive loss. It then turns one text
// into an embedding, and Job, Data and Plan describe that single tower. Only evaluations read pairs.
func (m *Model) Embeds() bool { return m.parts.Plan.Towers() != nil }

// tower returns the model as its users see it: the first tower if it has several, and else m itself.
func (m *Model) tower(o Options) (*Model, error) {
	towers, p := m.parts.Plan.Towers(), m.parts
	if len(towers) < 2 {
		if o.Column != "" {
			return nil, fmt.Errorf("%s reads its columns by name; only a model of embeddings can read another column", p.Name)
		}
		return m, nil
	}
	spec := *p.Job
	var err error
	if spec.Data, p.Data, err = spec.Data.OnlyInput(p.Data, towers[0], o.Column); err != nil {
		return nil, err
	}
	p.Job, p.Plan, p.Weights, p.ShareWeights, o.Column = &spec, nil, m.pool.params.Tensors(), true, ""
	tower, err := New(p, o)
	if err == nil {
		tower.pairs = m
	}
	return tower, err
}

// anchors returns a batch for a single tower. Of a batch of the job's pairs, that is the anchors.
func (m *Model) anchors(b *nn.Batch) *nn.Batch {
	if m.pairs == nil || len(b.Inputs) < 2 {
		return b
	}
	anchor, only := m.parts.Plan.Towers()[0], *b
	i := slices.IndexFunc(m.pairs.parts.Data.Input.Features, func(f shard.Feature) bool { return f.Name == anchor })
	only.Inputs = b.Inputs[i : i+1]
	return &only
}
