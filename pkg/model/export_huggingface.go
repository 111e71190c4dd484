package model

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/huggingface"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// HuggingFaceOptions say how WriteHuggingFace writes a model.
type HuggingFaceOptions struct {
	// Adapter writes LoRA as a PEFT adapter instead of merging it into the weights.
	Adapter bool
	// Base names the pretrained model in the adapter and the model card: hf://owner/name[@revision],
	// or a folder. It is needed only for the adapter of a model from a folder.
	Base string
	// Evaluation, unless it is nil, gives the model card its metrics.
	Evaluation *Evaluation
}

// WriteHuggingFace writes a model that was made from a pretrained one as a folder for transformers,
// timm or sentence-transformers; docs/guides/export.md says what is in it. The folder must be empty or
// absent. A pretrained model among other layers is refused.
func (m *Model) WriteHuggingFace(dir string, o HuggingFaceOptions) error {
	measured := m.ExportDifference() // first, so that memory holds the original weights only once
	tensors, err := m.originals()
	if err != nil {
		return err
	}
	out := huggingface.Model{Name: m.Name(), Job: m.parts.Job, Fit: m.parts.Data.Fit, Tensors: tensors,
		Head: m.heads[0].meaning(m.parts.Data), Adapter: o.Adapter, Base: o.Base, Difference: measured}
	out.Quantized = out.Job.Net.Int8 || out.Job.Net.Mixed && m.parts.Plan.Int8Weights() > 0
	if table, ok := m.parts.Job.Data.Options.(*dataset.CSV); ok && table.Prompts != nil {
		out.Prompts = m.Prompts()
	}
	if e := o.Evaluation; e != nil {
		out.Metrics, out.Records = map[string]float64{"loss": e.Loss}, e.Records
		maps.Copy(out.Metrics, e.Metrics)
	}
	if p, err := m.prompter(); err != nil {
		return err
	} else if p != nil {
		out.EndTokens = p.EndTokens()
	}
	if err := huggingface.Write(dir, out); err != nil {
		return fmt.Errorf("%s cannot be exported: %w", m.Name(), err)
	}
	return nil
}

// CheckHuggingFace tells before training whether WriteHuggingFace can write a model, of whose parts it reads Job,
// Data and Plan. The note is "" unless the usual pipeline of transformers would not give the model's outputs.
func CheckHuggingFace(p Parts, o HuggingFaceOptions) (note string, err error) {
	return huggingface.Check(huggingface.Model{Job: p.Job, Fit: p.Data.Fit, Head: newHeads(p)[0].meaning(p.Data), Adapter: o.Adapter})
}

// meaning describes the output, as far as it is that of a classification or regression head.
func (h *head) meaning(data *shard.Manifest) huggingface.Head {
	readsPair := len(data.Fit.Tokenizers) == 1 && len(data.Fit.Columns) == 2
	switch {
	case h.Tags != nil:
		return huggingface.Head{Problem: huggingface.SingleLabel, Labels: h.Tags}
	case len(h.Classes) == 2 && h.Size == 1 && readsPair: // a reranker keeps its one output
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Classes[1:]}
	case h.Classes != nil:
		return huggingface.Head{Problem: huggingface.SingleLabel, Labels: h.Classes}
	case h.Labels != nil && h.givesProbabilities():
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Labels}
	case h.loss == "binary_cross_entropy":
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Columns}
	case h.loss == "kl_divergence":
		return huggingface.Head{Problem: huggingface.SingleLabel, Labels: h.Columns}
	}
	names := h.Columns
	if h.Labels != nil {
		names = h.Labels
	}
	n := len(names)
	shift, scale := h.decoder.Values(make([]float32, n)), h.decoder.Values(slices.Repeat([]float32{1}, n))
	if h.predicts != nil || h.loss == "raw" {
		shift, scale, names = h.predictions(make([]float32, h.Size), nil, 0), h.predictions(slices.Repeat([]float32{1}, h.Size), nil, 0), nil
		for i := range h.Size {
			names = append(names, fmt.Sprint("value_", i+1))
		}
	}
	for i := range scale {
		scale[i] -= shift[i]
	}
	return huggingface.Head{Problem: huggingface.Regression, Labels: names, Scale: scale, Shift: shift}
}
