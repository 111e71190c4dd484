package model

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Embeds reports whether the model is an embedding model that was trained with the contrastive loss. Such a model is
// trained on pairs, with one encoder tower per input, but predicts the embedding of a single text. Job, Data and Plan
// describe that single tower. Only evaluation reads pairs.
func (m *Model) Embeds() bool { return m.parts.Plan.Towers() != nil }

// tower returns the model to expose to callers. A contrastive model has one encoder (tower) per input, and callers get
// a view of only the first. tower also applies Options.Column and Options.Prompt.
func (m *Model) tower() (tower *Model, err error) {
	spec, data := m.parts.Job, m.parts.Data
	if towers := m.parts.Plan.Towers(); len(towers) > 1 {
		one := *spec
		if one.Data, data, err = spec.Data.OnlyInput(data, towers[0], m.options.Column); err != nil {
			return nil, err
		}
		spec = &one
	} else if m.options.Column != "" && m.task.WithColumn != nil {
		m.parts.Job = m.task.WithColumn(spec, m.options.Column)
	} else if m.options.Column != "" {
		return nil, fmt.Errorf("cannot choose an input column for %s, which always reads the columns that it was trained on. "+
			"Choosing a column works only for an embedding model or a token classifier", m.Name())
	}
	described := &Model{parts: Parts{Name: m.Name(), Job: spec, Data: data, Plan: m.parts.Plan}, pairs: m}
	if m.options.Prompt != "" || described.embedsText() {
		if data, err = described.DataWithPrompt(cmp.Or(m.options.Prompt, defaultPrompt)); err != nil {
			return nil, err
		}
	}
	if data == m.parts.Data {
		return m, nil
	}
	if tower, err = m.view(spec, data); err == nil {
		tower.pairs = m
	}
	return tower, err
}

// view returns a Model that shares this model's weights, but reads records as the given job and manifest describe.
func (m *Model) view(spec *job.Spec, data *shard.Manifest) (*Model, error) {
	p := m.parts
	p.Job, p.Data, p.Plan, p.Weights, p.ShareWeights = spec, data, nil, m.pool.params.Tensors(), true
	return assemble(p, m.options)
}

// anchors adapts a batch for a model that is a single encoder tower of a contrastive model. If the batch holds training
// pairs, anchors returns a batch with only the first member (the anchor) of each pair. Otherwise it returns the batch
// unchanged.
func (m *Model) anchors(b *nn.Batch) *nn.Batch {
	if m.pairs == nil || len(b.Inputs) < 2 {
		return b
	}
	anchor, only := m.parts.Plan.Towers()[0], *b
	i := slices.IndexFunc(m.pairs.parts.Data.Input.Features, func(f shard.Feature) bool { return f.Name == anchor })
	only.Inputs = b.Inputs[i : i+1]
	return &only
}
