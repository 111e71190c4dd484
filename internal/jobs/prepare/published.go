package prepare

import (
	"cmp"
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Use describes how to apply a pretrained model as it was published, without training it.
type Use struct {
	// Model is hf://owner/name[@revision], or a folder.
	Model string
	// Text is the name of the text column, or the names of two columns for a text pair. The default is "text".
	Text []string
	// Target is the name of the label column. The default is "label".
	Target string
	// Labeled is the path of a file of labeled records on which to evaluate the model, or "". The file may give each
	// class either by the model's label name or by its number.
	Labeled string
	// Overrides are "path=value" settings, such as "model.pooling=first", that modify the job which [Published]
	// generates. They have the same syntax as in job.Decode.
	Overrides []string
	Downloads Downloads
	// Cache is a directory that remembers the checksums of files, or "". With it, the SHA-256 of the weights is
	// computed only when their files have changed. A much faster CRC still verifies them whenever they are loaded.
	Cache string
}

// Published returns a job that applies a pretrained model without training it. The job uses the model's published
// classifier or language modeling head. If the model has neither, the job computes embeddings.
//
// Warnings about parts of the model that lockstep does not apply are passed to u.Downloads.Notice. Callers may only use
// the fields Spec, Inference and Train.Manifest of the result.
func Published(ctx context.Context, u Use) (*Job, error) {
	j, err := u.prepare(digest.With(ctx, u.Cache))
	if err != nil {
		return nil, err
	}
	j.folders.checkPublished()
	for _, w := range j.folders.warnings {
		if u.Downloads.Notice != nil {
			u.Downloads.Notice(w.Message)
		}
	}
	return j, nil
}

func (u Use) prepare(ctx context.Context) (*Job, error) {
	use := finetune.Use{Model: u.Model, Text: u.Text, Target: u.Target, Labeled: u.Labeled}
	spec, err := resolve.Published(ctx, use, u.Overrides, resolve.Downloads(u.Downloads))
	if err != nil {
		return nil, err
	}
	if len(spec.Pretrained) == 0 {
		return nil, fmt.Errorf("an override cannot replace the model %s here; override only its options, such as model.pooling", u.Model)
	}
	if spec, err = Pin(ctx, spec, "", u.Downloads); err != nil {
		return nil, err
	}
	p := spec.Pretrained[0]
	if u.Labeled != "" && p.Output != pretrained.Labels && p.Output != pretrained.Tokens {
		return nil, fmt.Errorf("%s has no classifier, so there is nothing to evaluate; train one with a job file", u.Model)
	}
	if u.Labeled != "" && p.Output == pretrained.Labels {
		return New(ctx, spec, "")
	}
	if chats, ok := spec.Data.Options.(*dataset.Language); ok && u.Labeled != "" && !spec.Has("data.rules") {
		// Read the data with the newest rules. Set the option directly rather than through the job field data.rules,
		// because that field would also raise the job's numerics version and so change the results of int8 products.
		chats.Rules = int(rules.Newest)
	}
	m, err := spec.Data.Given(nil)
	if err != nil {
		return nil, spec.Explain(err)
	}
	// Other programs leave these prompts to the user, so clients may send texts that already have them.
	if known := finetune.KnownPrompts(u.Model); known != nil && len(m.Fit.Tokenizers) == 1 && !m.Fit.Tokenizers[0].SkipPrompt {
		m.Fit.Tokenizers[0].GivenPrompts = [2]string{known["query"], known["document"]}
	}
	switch names := finetune.OutputNames(p.Config); {
	case p.Output == pretrained.Tokens, len(m.Input.Targets) > 0: // The data format already defines the target.
	case p.Output != pretrained.Labels:
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: []int{cmp.Or(p.Network.EmbeddingSize, p.Network.Width)}}
		// Reset the loss and the metrics. They may have been chosen for the model's classifier, which an override has
		// since removed.
		if spec, err = spec.With(job.Setting{Path: "loss", Value: "mse"}, job.Setting{Path: "metrics"}); err != nil {
			return nil, err
		}
	case objective.BaseLoss(spec.Net.Loss) == "cross_entropy":
		m.Input.Target, m.Fit.Classes = shard.Target{Kind: shard.Class, Classes: len(names)}, names
	default:
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: []int{len(names)}}
		for _, label := range names {
			m.Fit.Target = append(m.Fit.Target, shard.Column{Name: label, Type: "number", Scale: 1})
		}
	}
	spec.Start.Scope = spec.Start.Scope.WithIndex(digest.Index(u.Cache))
	j := &Job{Spec: spec, Train: &Split{Manifest: m}}
	if j.Plan, err = spec.CheckInput(dataset.InputOf(m), 1); err != nil {
		return nil, err
	}
	j.Inference = j.Plan
	j.folders = checkFolders(j, p.Output == pretrained.Tokens && u.Labeled == "")
	return j, j.loadWeights()
}
