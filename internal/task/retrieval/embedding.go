package retrieval

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/task/finetune"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func embeddingOptions(ctx context.Context, p *finetune.Pinner, e *finetune.Entry) {
	e.Output = cmp.Or(e.Output, pretrained.Embedding)
	finetune.TextOptions(ctx, p, e)
}

// embeddingData sets up the inputs for contrastive training of an embedding model: the anchor, the positive and any
// hard negatives. The model's tokenizer is added for each input.
func embeddingData(p *finetune.Pinner, e *finetune.Entry) error {
	if e.Network.Kind == pretrained.ImageModel {
		return nn.Error{Path: "data", Msg: fmt.Sprintf("no target is set; name the column to predict in data.target. Only text models "+
			"can be trained without a target (as embedding models), and %s reads images", e.Model)}
	}
	if e.Last && e.Mode == pretrained.Frozen {
		return nn.Error{Path: e.Path + ".mode", Msg: "the model is frozen, which leaves nothing to train; set mode to full or lora, or " +
			"add a dense layer after the model"}
	}
	adoptPrompts(p, e)
	inputs := p.Keys("data.inputs")
	if len(inputs) == 0 {
		names, columns, err := pairInputs(&p.Draft)
		if err != nil {
			return err
		}
		byInput := object{}
		for _, input := range names {
			byInput[input] = columns[input]
		}
		inputs = names
		p.Replace("data.inputs", byInput)
	}
	slices.Sort(inputs) // The job's text is then the same as if the user had listed them.
	for _, input := range inputs {
		if err := p.AddTokenizer(e, input, 1<<16); err != nil {
			return err
		}
	}
	return nil
}

var negativeName = regexp.MustCompile(`(?i)negative|^negs?$`)

// pairInputs creates one input for each text column. It returns the input names in the order anchor, positive,
// negatives, and the column of each input. Unless the column names indicate otherwise, the first column is the anchor,
// the second is the positive, and the others are hard negatives.
func pairInputs(d *draft.Draft) (inputs []string, byInput map[string][]string, err error) {
	table := d.Data.Options.(*dataset.CSV)
	texts := slices.DeleteFunc(d.Keys("data.columns"), func(name string) bool { return table.Columns[name] != "text" })
	label := func(name string) bool { // A column that is not text is probably a target that the user forgot to declare.
		return table.Columns[name] != "text" && table.Columns[name] != "ignore" && name != table.Weight
	}
	if len(texts) < 2 || slices.ContainsFunc(d.Keys("data.columns"), label) {
		return nil, nil, nn.Error{Path: "data", Msg: "no target is set; name the column to predict in data.target. To train embeddings " +
			"instead, list two or more columns of matching texts and no other columns, as in " +
			remedy.Set("data.columns", remedy.Verbatim("{A: text, B: text}"))}
	}
	negative := func(name string) int { return len(negativeName.FindAllString(name, 1)) }
	// Move columns that are named like negatives to the end, so that their position cannot make them the positive.
	slices.SortStableFunc(texts, func(a, b string) int { return negative(a) - negative(b) })
	byInput = map[string][]string{}
	for i, role := range []string{"anchor", "positive"} {
		name, given := d.Net.Loss.Fields[role].(string)
		if !given {
			name = role
		}
		inputs = append(inputs, name)
		if slices.Contains(texts, name) {
			byInput[inputs[i]], texts = []string{name}, slices.DeleteFunc(texts, func(t string) bool { return t == name })
		} else if given {
			return nil, nil, nn.Error{Path: d.Net.Loss.Path + "." + role, Msg: fmt.Sprintf("is %q; expected one of the text columns %v", name, texts)}
		}
	}
	for _, input := range inputs {
		if byInput[input] == nil {
			byInput[input], texts = texts[:1], texts[1:]
		}
	}
	for i := range texts {
		inputs = append(inputs, fmt.Sprintf("negative_%d", i+1))
		byInput[inputs[len(inputs)-1]] = texts[i : i+1]
	}
	return inputs, byInput, nil
}

// embeddingTraining returns the default training settings for an embedding model. The batch is larger than for a
// classifier, because each record uses the other records of its batch as negatives. The batch does not grow with the
// dataset, because a single worker needs memory for all of it.
//
// A lane (slice of the batch) holds at most 8 records by default, so the default batch has at least 8 lanes.
func embeddingTraining(p job.Pretrained, train *shard.Manifest, o draft.Objective) draft.Training {
	t := finetune.TextTraining(p, train, o)
	t.Batch, t.MaxBatch = 64, 64
	if p.Mode != pretrained.Frozen {
		t.Epochs, t.MaxEpochs, t.MinSteps, t.Budget = 1, 5, 50, 0
	}
	return t
}

// adoptPrompts copies the pretrained model's prompts to data.prompts, unless the job has its own prompts or inherits
// them from a model that it continues.
func adoptPrompts(p *finetune.Pinner, e *finetune.Entry) {
	if e.Prompts == nil || p.Old != nil && p.Old.Data != nil && len(p.Old.Data.Fit.Tokenizers) > 0 {
		return
	}
	prompts := object{}
	for name, prompt := range e.Prompts {
		prompts[name] = prompt
	}
	p.Set("data.prompts", prompts)
}
