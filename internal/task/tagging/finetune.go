package tagging

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/profile"
	"github.com/lockstep-ml/lockstep/internal/domain/entity"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

const (
	formatTagged = "tagged"
	// tokenClassifier is the suffix of the transformers class names for models with a token classification head.
	tokenClassifier = "ForTokenClassification"
)

func rules(pretrained.Kind) finetune.Rules {
	return finetune.Rules{Options: taggingOptions, Data: taggingData, Training: finetune.TextTraining,
		Objective: func(_ *job.Spec, train *shard.Manifest) draft.Objective {
			return objective(train.Fit.Target[0].Categories)
		}}
}

// objective returns the default loss and metrics. The metrics are computed per entity if the tags mark entities, and
// otherwise per word.
func objective(tags []string) draft.Objective {
	if entity.Parse(tags) == nil {
		return draft.Classes.Objective()
	}
	return draft.Objective{Loss: "cross_entropy", Metrics: []any{"entity_f1", "entity_precision", "entity_recall"}}
}

// withTaggedFormat changes a job's data format to "tagged" if its training file has a tag for each word. A job whose
// layers are already fixed cannot be changed, so it is only checked.
func withTaggedFormat(ctx context.Context, spec *job.Spec, root string) (*job.Spec, error) {
	if spec.Pinned() {
		return spec, spec.Explain(refuseTagsAsLabels(ctx, spec, root))
	}
	o := spec.Data.AsTagged(ctx, root)
	if o == nil {
		return spec, nil
	}
	d := &draft.Draft{Spec: spec}
	d.Replace("data.format", formatTagged)
	d.Replace("data.columns", nil)
	d.Replace("data.rules", nil)
	// The data format "tagged" always reads the tag names, so it does not need this field.
	d.Replace("data.hf_features", nil)
	// A command without a target first takes its data for those of a language model, and sets these fields for a table.
	d.Replace("data.table", nil)
	d.Replace("score_answers", nil)
	if o.Words != "" {
		d.Replace("data.words", o.Words)
		d.Replace("data.target", o.Target)
	}
	spec, err := d.Apply()
	if err != nil {
		return nil, fmt.Errorf("%s has a tag for each word, so lockstep set up a token classification job "+
			"(data.format: tagged). That job is not valid:\n%w", d.Data.Train.Path, err)
	}
	return spec, nil
}

// refuseTagsAsLabels returns an error if the job would misread per-word tags as a multi-label target for the whole
// sentence.
func refuseTagsAsLabels(ctx context.Context, spec *job.Spec, root string) error {
	table, ok := spec.Data.Options.(*dataset.CSV)
	if !ok || table.Columns[table.Target] != profile.List {
		return nil
	}
	if o := spec.Data.AsTagged(ctx, root); o != nil {
		return nn.Error{Path: "data.target", Msg: fmt.Sprintf("the target %q has a tag for each word of %q, so this job is token "+
			"classification. Use %s, and choose a pretrained text encoder as the model",
			o.Target, o.Words, remedy.Set("data.format", "tagged"))}
	}
	return nil
}

// complete chooses the model and the test split for a token classification job with "model: auto".
func complete(_ context.Context, a *draft.AutoJob) error {
	if a.Auto.TextEncoder == "" || a.Auto.ImageEncoder != "" {
		return nn.Error{Path: "model", Msg: "the data have a tag for each word (token classification), so the model must be a " +
			"pretrained text encoder, without an image encoder. Set the model to one such as hf://google-bert/bert-base-cased" +
			remedy.OnCommandLine("name it with --model")}
	}
	a.Set("data.test", object{"fraction": defaults.TestFraction})
	a.Replace("model", []any{object{"pretrained": object{"model": a.Auto.TextEncoder}}})
	return nil
}

// taggingOptions sets the default options of a pretrained model for token classification. The model keeps its published
// head if that head has all tags that occur in the data.
func taggingOptions(ctx context.Context, p *finetune.Pinner, e *finetune.Entry) {
	if e.Last && e.Output == "" && finetune.HasHead(e.Folder.Config, tokenClassifier) {
		// An error is ignored here, because reading the data reports it later.
		if tags, err := p.Data.Tags(ctx, p.Root); err == nil && finetune.Within(tags, finetune.OutputNames(e.Folder.Config)) {
			e.Output = pretrained.Labels
		}
	}
	e.Mode = cmp.Or(e.Mode, pretrained.Full)
	if e.Last {
		e.Output = cmp.Or(e.Output, pretrained.Head)
	}
	e.Output = cmp.Or(e.Output, pretrained.Hidden)
}

func taggingData(p *finetune.Pinner, e *finetune.Entry) error {
	if e.Output == pretrained.Labels && !finetune.HasHead(e.Folder.Config, tokenClassifier) {
		return nn.Error{Path: e.Path + ".output", Msg: fmt.Sprintf("output: labels needs a model that was published with a head for "+
			"token classification, and %s has none. Set output to head to train a new one", e.Model)}
	}
	if e.Output == pretrained.Labels {
		p.Set("data.tags", finetune.OutputNames(e.Folder.Config))
	}
	p.Replace(e.Path+".from", dataset.TaggedInput)
	return p.AddTokenizer(e, dataset.TaggedInput, 1<<16)
}

// published describes the job that runs a published token classifier without training. It returns nil for other models.
func published(u finetune.Use) *finetune.Published {
	if !finetune.HasHead(u.Folder.Config, tokenClassifier) {
		return nil
	}
	tags := finetune.OutputNames(u.Folder.Config)
	// The data section is YAML, and JSON is valid YAML, so it can be marshaled as JSON.
	section, _ := json.Marshal(object{"format": formatTagged, "train": cmp.Or(u.Labeled, "records"), "words": strings.Join(u.Text, ","),
		"target": u.Target, "tags": tags})
	return &finetune.Published{Data: string(section), Output: pretrained.Labels, Objective: objective(tags)}
}
