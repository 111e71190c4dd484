package prepare

import (
	"cmp"
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/pretrained"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Use says how a pretrained model is applied as it was published, without training.
type Use struct {
	// Model is hf://owner/name[@revision], or a folder.
	Model string
	// Text names the column with the text, or the two of a pair; by default "text".
	Text []string
	// Target names the column with the label; by default "label".
	Target string
	// Labeled is a file of records that the model is to be evaluated on, or "". Its classes may be
	// the model's labels or their numbers.
	Labeled string
	// Overrides change the job that describes the use, as in job.Decode: "model.pooling=first".
	Overrides []string
	Downloads Downloads
}

// Published returns a job that applies a model with its published classifier or language
// modeling head or, if it has none, computes embeddings. Downloads.Notice receives what of the model is not applied.
// Of the result, only Spec, Inference and Train.Manifest are for use.
func Published(ctx context.Context, u Use) (*Job, error) {
	j, err := u.prepare(ctx)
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
		return nil, fmt.Errorf("the overrides replace the model %s; set only its fields, such as model.pooling", u.Model)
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
		chats.Rules = int(rules.Newest) // the field would also raise the edition, and change the products of int8
	}
	m, err := spec.Data.Given(nil)
	if err != nil {
		return nil, spec.Explain(err)
	}
	switch names := finetune.OutputNames(p.Config); {
	case p.Output == pretrained.Tokens, len(m.Input.Targets) > 0: // the format gives the target
	case p.Output != pretrained.Labels:
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: []int{cmp.Or(p.Network.EmbeddingSize, p.Network.Width)}}
		if spec, err = spec.With(job.Setting{Path: "loss", Value: "mse"}, job.Setting{Path: "metrics"}); err != nil { // an override may have removed a classifier
			return nil, err
		}
	case nn.BaseLoss(spec.Net.Loss) == "cross_entropy":
		m.Input.Target, m.Fit.Classes = shard.Target{Kind: shard.Class, Classes: len(names)}, names
	default:
		m.Input.Target = shard.Target{Kind: shard.Value, Shape: []int{len(names)}}
		for _, label := range names {
			m.Fit.Target = append(m.Fit.Target, shard.Column{Name: label, Type: "number", Scale: 1})
		}
	}
	j := &Job{Spec: spec, Train: &Split{Manifest: m}}
	if j.Plan, err = spec.CheckInput(dataset.InputOf(m), 1); err != nil {
		return nil, err
	}
	j.Inference = j.Plan
	j.folders = checkFolders(j, p.Output == pretrained.Tokens && u.Labeled == "")
	return j, j.loadWeights()
}
