// Package language implements the task of next-token prediction on documents and conversations. It holds the defaults
// for pretrained language models, and generates answers to many prompts at once. It also parses the reasoning and the
// tool calls in answers, and scores answers against expected ones. Workers, `lockstep predict` and `lockstep eval`
// share this code.
package language

import (
	"cmp"
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	datarules "github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Task returns the hooks for jobs whose data format is "language" or "text".
func Task() task.Task {
	return task.Task{Is: finetune.PredictsTokens, Finetune: rules, Published: published, Study: study, Report: report, Layout: layout, Reads: task.Language, Comments: map[string]string{
		"data.table":    "each row is a record",
		"score_answers": "At the end, the start model and the tuned one answer a random sample of this many test records.",
		"model":         "Trained with LoRA; {pretrained: NAME, mode: full} trains all weights. `lockstep validate FILE` prints the\ndefaults of training, which fields such as epochs and optimizer replace.",
	}}
}

func rules(kind pretrained.Kind) finetune.Rules {
	// For other kinds of model, use the generic rules, which reject this data format with a clear error.
	r := finetune.ByKind(kind)
	if kind == pretrained.LanguageModel {
		r = finetune.Rules{Options: languageOptions, Data: languageData, Training: languageTraining, Check: checkEndToken}
	}
	r.Objective = func(*job.Spec, *shard.Manifest) draft.Objective {
		return draft.Objective{Loss: "cross_entropy", Metrics: []any{"perplexity"}}
	}
	return r
}

// published describes the job that runs a published language model to predict tokens. It returns nil if the model is a
// classifier or an embedding model, or if the user has given text columns to embed.
func published(u finetune.Use) *finetune.Published {
	if u.Kind != pretrained.LanguageModel || len(u.Text) > 0 || u.Folder.Pooling != "" || finetune.HasHead(u.Folder.Config, "ForSequenceClassification") {
		return nil
	}
	return &finetune.Published{Data: fmt.Sprintf("{format: language, train: %q}", cmp.Or(u.Labeled, "records.jsonl")),
		Output: pretrained.Tokens, Objective: draft.Objective{Loss: "cross_entropy"}}
}

func languageOptions(ctx context.Context, p *finetune.Pinner, e *finetune.Entry) {
	if e.Last {
		e.Output = cmp.Or(e.Output, pretrained.Tokens)
	}
	e.Output = cmp.Or(e.Output, pretrained.Hidden)
	if !p.Sets("data.table") && holdsChats(ctx, p) {
		p.Set("data.table", true)
	}
	finetune.TextOptions(ctx, p, e)
}

// holdsChats reports whether the training file is a table of conversations. It checks the file with the newest parsing
// rules that the job may get.
func holdsChats(ctx context.Context, p *finetune.Pinner) bool {
	data := p.Data
	if o, ok := data.Options.(*dataset.Language); ok && !p.Has("data.rules") {
		newest := *o
		newest.Rules = int(datarules.Newest)
		data.Options = &newest
	}
	return data.HoldsChats(ctx, p.Root)
}

func languageData(p *finetune.Pinner, e *finetune.Entry) error {
	if e.Last && e.Output != pretrained.Tokens {
		return nn.Error{Path: e.Path + ".output", Msg: fmt.Sprintf("the model's output is %s, but data.format: language needs a model "+
			"that predicts tokens. Use %s, or use format csv with a target", e.Output, remedy.Set("model.output", "tokens"))}
	}
	p.Replace("data.format", "language")
	p.Replace(e.Path+".from", dataset.LanguageInput)
	length := 512 // Plain text gets a shorter default length, because each of its windows is filled completely.
	if data, _ := p.Data.Options.(*dataset.Language); cmp.Or(data, &dataset.Language{}).HasExamples(p.Data.Train.Path) || p.Sets("data.table") && !p.Has("data.table") {
		length = finetune.RecordLength
	}
	return p.AddTokenizer(e, dataset.LanguageInput, length)
}

func languageTraining(p job.Pretrained, _ *shard.Manifest, _ draft.Objective) draft.Training {
	t := draft.Training{LR: 2e-4, Epochs: 3, MaxEpochs: 10, MinSteps: 30, Budget: 30_000, MinEpochs: 1}
	// One record per lane (slice of the batch) needs the least memory. MaxBatch gives each of 32 workers four lanes,
	// which they need to balance records of unequal length.
	t.Sizing = draft.Sizing{Batch: 8, MaxBatch: 128, EnoughSteps: 230, Lane: 1}
	switch small := p.Network.Width <= 1024; {
	case p.Mode == pretrained.Full && small:
		t.LR = 5e-5
	case p.Mode == pretrained.Full:
		t.LR = 2e-5
	case small:
		t.LR = 5e-4
	}
	t.HeadLR = t.LR
	return t
}

// checkEndToken warns if a model that is trained with LoRA cannot learn to stop. That happens if the end token was
// never trained, so that its row in the frozen head is nearly equal to other tokens' rows.
func checkEndToken(spec *job.Spec, train *shard.Manifest, p job.Pretrained, folder *pretrained.Folder) []dataset.Warning {
	data, ok := spec.Data.Options.(*dataset.Language)
	// Skip a job with start weights, in which the token may have been trained.
	if !ok || p.Output != pretrained.Tokens || p.Mode != pretrained.LoRA || spec.Start.Weights != "" {
		return nil
	}
	prompter, err := data.Prompter(train)
	if err != nil {
		return nil
	}
	end := prompter.Tokenizer().Special().EOS
	if train.Fit.Chat {
		end = prompter.AnswerEnd()
	}
	twins, _ := folder.Twins(p.Network, int(end)) // Ignore the error: the weights have just been read successfully.
	if twins == 0 {
		return nil
	}
	token, _ := prompter.Tokenizer().Token(end)
	return []dataset.Warning{{Field: p.Path + ".mode", Message: fmt.Sprintf("the end token %s was not trained in %s: "+
		"its output weights nearly equal those of %d other tokens, and LoRA cannot change them, so the model will not learn to stop; "+
		"use %s, an instruction-tuned model, or a data.template with another end token",
		token, p.Model, twins, remedy.Set("model.mode", "full"))}}
}
