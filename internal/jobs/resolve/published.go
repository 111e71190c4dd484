package resolve

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/engine/objective"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/internal/task/tasks"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// Published returns a job that runs a pretrained model as it was published, without fine-tuning. It opens the model to
// fill in u.Folder and u.Kind, so the caller need not set them.
func Published(ctx context.Context, u finetune.Use, overrides []string, downloads Downloads) (*job.Spec, error) {
	base := ""
	for _, override := range overrides {
		if name, ok := strings.CutPrefix(override, "model.base="); ok {
			base = name
		}
	}
	s, err := newPinner(&job.Spec{}, "", downloads).open(ctx, u.Model, base)
	if err != nil {
		return nil, err
	}
	kind, err := pretrained.KindOf(s.Config)
	if err != nil {
		return nil, err
	}
	u.Folder, u.Kind = s.Folder, kind
	p := tasks.Published(u)
	text := fmt.Sprintf("name: pretrained\ndata: %s\nmodel: {pretrained: %q, output: %s, mode: frozen}\n"+
		"optimizer: sgd\nepochs: 1\nglobal_batch: 16\nlanes: 1\n", p.Data, s.name, p.Output)
	if p.Loss != "" {
		text += "loss: " + p.Loss + "\n"
	}
	// Use as many lanes (batch slices) as records, because one record per lane needs the least memory.
	if p.Output == pretrained.Tokens {
		overrides = slices.Concat([]string{"metrics=[perplexity]", "lanes=16"}, overrides)
	}
	reader := job.Reader{Decoding: dataset.Decoding{Tokenizers: new(tokenizer.Cache)}}
	spec, err := reader.Decode(u.Model, []byte(text), overrides)
	switch {
	case err != nil || objective.BaseLoss(spec.Net.Loss) != "cross_entropy" || len(spec.Pretrained) == 0:
		return spec, err
	// An override has asked for a classifier's embeddings, to which cross_entropy does not apply.
	case spec.Pretrained[0].Output == pretrained.Embedding:
		return spec.With(job.Setting{Path: "loss", Value: "mse"})
	case spec.Has("metrics"):
		return spec, nil
	case p.Metrics != nil:
		return spec.With(job.Setting{Path: "metrics", Value: p.Metrics})
	}
	return spec.With(job.Setting{Path: "metrics", Value: []string{"accuracy"}})
}
