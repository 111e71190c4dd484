package model

import (
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/pkg/model/internal/huggingface"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// HuggingFaceOptions holds the options of [Model.WriteHuggingFace].
type HuggingFaceOptions struct {
	// Adapter writes LoRA as a PEFT adapter instead of merging it into the weights.
	Adapter bool
	// Base is the name of the pretrained base model, for the adapter's configuration and the model card. It is
	// hf://owner/name[@revision] or a folder. It is required only to export an adapter whose base model came from a
	// folder.
	Base string
	// Evaluation, if not nil, supplies the metrics for the model card.
	Evaluation *Evaluation
}

// WriteHuggingFace exports a fine-tuned pretrained model as a folder for transformers, timm or sentence-transformers.
// docs/reference/serving-and-export.md describes the folder's contents. dir must be empty or not exist.
//
// It returns an error if the network has other layers besides the pretrained model.
func (m *Model) WriteHuggingFace(dir string, o HuggingFaceOptions) error {
	measured := m.ExportDifference() // Measure first, so that the original weights are never in memory twice.
	tensors, err := m.originals()
	if err != nil {
		return err
	}
	out := huggingface.Model{Name: m.Name(), Job: m.parts.Job, Fit: m.parts.Data.Fit, Tensors: tensors,
		Head: m.heads[0].meaning(m.parts.Data), Adapter: o.Adapter, Base: o.Base, Difference: measured}
	out.Quantized = out.Job.Net.Int8 && !out.Job.Net.Int8OnlyInTraining || out.Job.Net.Mixed && m.parts.Plan.Int8Weights() > 0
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

// CheckHuggingFace checks, before training, whether [Model.WriteHuggingFace] will be able to export the model. It reads
// only p.Job, p.Data and p.Plan. note is a warning if the standard transformers pipeline would not reproduce the
// model's outputs, and is "" otherwise.
func CheckHuggingFace(p Parts, o HuggingFaceOptions) (note string, err error) {
	return huggingface.Check(huggingface.Model{Job: p.Job, Fit: p.Data.Fit, Head: newHeads(p)[0].meaning(p.Data), Adapter: o.Adapter})
}

// meaning describes the output as a Hugging Face classification or regression head, with its problem type, labels and
// target scaling.
func (h *head) meaning(data *shard.Manifest) huggingface.Head {
	readsPair := len(data.Fit.Tokenizers) == 1 && len(data.Fit.Columns) == 2
	switch {
	case h.Tags != nil:
		return huggingface.Head{Problem: huggingface.SingleLabel, Labels: h.Tags}
	// A reranker keeps its single output, instead of getting one per class.
	case len(h.Classes) == 2 && h.Size == 1 && readsPair:
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Classes[1:]}
	case h.Classes != nil:
		return huggingface.Head{Problem: huggingface.SingleLabel, Labels: h.Classes}
	case h.Labels != nil && h.givesProbabilities():
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Labels, Thresholds: h.thresholds}
	case h.loss == "binary_cross_entropy":
		return huggingface.Head{Problem: huggingface.MultiLabel, Labels: h.Columns, Thresholds: h.thresholds}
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
