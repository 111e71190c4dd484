package finetune

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/task/draft"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// defaultOutput returns the output kind of a pretrained model. Unless the job specifies it, the model gets a new head
// if it is the last layer, and otherwise produces an embedding for the following layers.
func defaultOutput(e *Entry) pretrained.Output {
	if e.Last {
		return cmp.Or(e.Output, pretrained.Head)
	}
	return cmp.Or(e.Output, pretrained.Embedding)
}

// TextOptions sets the default output, fine-tuning mode, pooling and prompts of a pretrained text model. It implements
// [Rules.Options].
func TextOptions(ctx context.Context, p *Pinner, e *Entry) {
	mode, pooling := pretrained.Full, "mean"
	if kind, _ := pretrained.KindOf(e.Folder.Config); kind == pretrained.LanguageModel {
		mode, pooling = pretrained.LoRA, "last"
	}
	e.Output, e.Mode = defaultOutput(e), cmp.Or(e.Mode, mode)
	switch {
	case p.Has(e.Path + ".pooling"): // Keep the job's own value, even if it is "none".
	case e.Output == pretrained.Embedding, e.Output == pretrained.Head && e.Mode == pretrained.Frozen:
		e.Options.Pooling = cmp.Or(e.Options.Pooling, e.Folder.Pooling, pooling)
	// A head keeps the pooling that the model was trained with, although transformers cannot load such a head. The heads
	// that it can load read only the first token, which costs accuracy (see bench/results/text-heads.md).
	// Such a head should become the default only if it loses at most 0.3 points of accuracy on each of three datasets.
	case e.Output == pretrained.Head, e.Output == pretrained.Labels && e.Folder.PooledHead:
		e.Options.Pooling = cmp.Or(e.Options.Pooling, e.Folder.Pooling)
	}
	e.Prompts = p.choosePrompts(ctx, e)
}

// textData connects a pretrained text model to a text input of the table, and adds the model's tokenizer for that
// input.
func textData(p *Pinner, e *Entry) error {
	if e.Network.Kind == pretrained.LanguageModel && e.Output == pretrained.Tokens {
		return nn.Error{Path: "data.format", Msg: fmt.Sprintf("the format is %s, but a model with output: "+
			"tokens needs data.format: language", p.Data.Format)}
	}
	table, ok := p.Data.Options.(*dataset.CSV)
	if !ok {
		msg := fmt.Sprintf("the format is %s, but %s reads the text columns of a table; use format csv", p.Data.Format, e.Model)
		if p.Data.Format == "language" && e.Network.Kind != pretrained.LanguageModel {
			msg += " with a target. It cannot write answers: that needs a language model, such as hf://HuggingFaceTB/SmolLM2-135M-Instruct"
		}
		return nn.Error{Path: "data.format", Msg: msg}
	}
	input, err := p.textInput(table, e)
	if err != nil {
		return err
	}
	p.Replace(e.Path+".from", input)
	return p.AddTokenizer(e, input, 1<<16)
}

// textInput returns the name of the input that a pretrained text model reads. If the job has no data.inputs, it adds an
// input.
func (p *Pinner) textInput(table *dataset.CSV, e *Entry) (string, error) {
	if len(table.Inputs) == 0 {
		return p.addTextInput(table, e)
	}
	texts := slices.DeleteFunc(p.Keys("data.inputs"), func(name string) bool { return !table.IsText(name) })
	switch {
	case e.From == "" && len(texts) == 1:
		return texts[0], nil
	case slices.Contains(texts, e.From):
		return e.From, nil
	}
	return "", nn.Error{Path: e.Path + ".from", Msg: fmt.Sprintf("this field must name the model's text input, which is an entry of "+
		"data.inputs with one or two columns of type text. The job's text inputs are %v", texts)}
}

// addTextInput adds an input to data.inputs for a pretrained text model, and returns its name. The input consists of
// the column that the model's "from" field selects. Without that field, it consists of all text columns.
func (p *Pinner) addTextInput(table *dataset.CSV, e *Entry) (string, error) {
	var texts []string
	for _, name := range p.Keys("data.columns") {
		switch kind := table.Columns[name]; {
		case kind == "text":
			texts = append(texts, name)
		case kind != "ignore" && name != table.Target && name != table.Weight && !slices.Contains(table.Targets, name):
			return "", nn.Error{Path: "data.columns." + name, Msg: fmt.Sprintf("the pretrained model reads only text, and this column "+
				"is neither text nor the target %q. Set its type to ignore. To use it, name it in "+
				"data.inputs and add layers that read it", table.Target)}
		}
	}
	input := cmp.Or(e.From, "tokens")
	if slices.Contains(texts, e.From) {
		texts = []string{e.From}
	}
	if len(texts) == 0 || len(texts) > 2 {
		return "", nn.Error{Path: "data.columns", Msg: fmt.Sprintf("the table has %d columns of type text, but %s reads one or two; mark each text column with %s",
			len(texts), e.Model, remedy.Column("NAME", "text"))}
	}
	if p.inputs == nil {
		p.inputs = map[string]any{}
	}
	p.inputs[input] = texts
	p.Replace("data.inputs", p.inputs)
	return input, nil
}

// AddTokenizer adds the pretrained model's tokenizer for an input to data.tokenizers. Texts are truncated to
// data.length if the job specifies it. Otherwise they are truncated to the model's maximum length or to limit,
// whichever is less.
func (p *Pinner) AddTokenizer(e *Entry, input string, limit int) error {
	if slices.ContainsFunc(p.Data.Tokenizers(), func(t dataset.Tokenizer) bool { return t.Input == input }) {
		return nil
	}
	for _, other := range p.tokenizers {
		if other := other.(map[string]any); other["input"] == input && other["model"] == e.Tokenizer {
			return nil
		} else if other["input"] == input {
			return fmt.Errorf("two pretrained models with different tokenizers cannot share an input: %s already reads the input %s. "+
				"Give each model its own column", other["model"], input)
		}
	}
	t, err := p.Data.Decoding.Tokenizers.Load(e.TokenizerFiles)
	if err != nil {
		return fmt.Errorf("%s: %w", e.Model, err)
	}
	length := min(cmp.Or(e.Folder.MaxLength, t.MaxLength(), limit), e.Network.MaxLength, limit)
	if given, ok := p.Value("data.length").(int64); ok {
		length = int(given)
		if length > e.Network.MaxLength {
			return nn.Error{Path: "data.length", Msg: fmt.Sprintf("the limit is %d tokens, but %s reads at most %d tokens; lower it",
				length, e.Model, e.Network.MaxLength)}
		}
	}
	prompt, left := p.promptAndTruncation(e, input, t)
	p.tokenizers = append(p.tokenizers, TokenizerFields(e.Tokenizer, shard.Tokenizer{
		Input: input, Size: e.Network.Vocabulary, Length: length, SHA256: t.Digest(), Prompt: prompt, SkipPrompt: e.Folder.SkipPrompt && e.Options.Pooling != "", TruncateLeft: left}))
	given, _ := p.Value("data.tokenizers").([]any)
	p.Replace("data.tokenizers", append(given, p.tokenizers...))
	return nil
}

// RecordLength is the default maximum length in tokens (data.length) of a language model's documents and conversations.
// It is raised for jobs with long conversations.
const RecordLength = 1024

// TokenizerFields returns the fields of one element of the job's list data.tokenizers.
func TokenizerFields(model string, t shard.Tokenizer) object {
	fields := object{"input": t.Input, "model": model, "size": t.Size, "length": t.Length, "sha256": t.SHA256}
	if t.Prompt != "" {
		fields["prompt"] = t.Prompt
	}
	if t.SkipPrompt {
		fields["skip_prompt"] = true
	}
	if t.TruncateLeft {
		fields["truncate_left"] = true
	}
	return fields
}

// promptAndTruncation returns the prompt to put before each text of an input, and whether overlong texts are truncated
// at the start instead of the end. If the job continues a trained model, both settings are taken from that model.
// Otherwise they match what the pretrained model's original library does.
func (p *Pinner) promptAndTruncation(e *Entry, input string, t *tokenizer.Tokenizer) (prompt string, truncateLeft bool) {
	if p.Old != nil && p.Old.Data != nil {
		if old := p.Old.Data.Fit.TokenizerOf(input); old != nil {
			return old.Prompt, old.TruncateLeft
		}
	}
	// Only models with pooling get a prompt, because the plain transformers library has no prompts.
	if e.Options.Pooling != "" {
		prompt = e.Prompts["default"]
	}
	return prompt, t.TruncatesLeft() && !PredictsTokens(p.Spec)
}

// TextTraining returns the default training settings for a pretrained text model. It implements [Rules.Training].
func TextTraining(p job.Pretrained, train *shard.Manifest, o draft.Objective) draft.Training {
	t := draft.Training{LR: 2e-5, HeadLR: 1e-3, Epochs: 5, MaxEpochs: 20, MinSteps: 250, Budget: 100_000, MinEpochs: 2}
	t.Sizing = draft.Sizing{Batch: 32, MaxBatch: 256, EnoughSteps: 1500, Lane: 8, MinLane: textLane(train)}
	switch width := p.Network.Width; {
	case p.Mode == pretrained.LoRA:
		t.LR = 3e-4
	case width <= 128 && p.Mode == pretrained.Full && p.Output == pretrained.Head:
		t.LR, t.HeadLR = 5e-4, 5e-3
	case width <= 512:
		t.LR = 1e-4
	case width <= 768:
		t.LR = 5e-5
	}
	// A classification head on pooled outputs is a linear layer that is initialized to zero, so it gets a higher
	// learning rate.
	if p.Output == pretrained.Head && p.Pooling != "" && o.Loss != draft.Numbers.Objective().Loss {
		t.HeadLR = 1e-2
	}
	if p.Mode == pretrained.Frozen { // The frozen layers' outputs are cached, so epochs after the first cost little.
		t.LR, t.Epochs, t.MaxEpochs, t.MinSteps = t.HeadLR, 10, 100, 1000
		t.Budget, t.EnoughSteps = 0, frozenSteps
	}
	return t
}

// laneTokens is the minimum size, in tokens, of a default lane (slice of the batch) for text models.
const laneTokens = 256

// textLane returns the number of texts that have about laneTokens tokens together, at least 1.
func textLane(train *shard.Manifest) int {
	var tokens int64
	for _, p := range train.Planes {
		if p.Variable && p.Role == shard.RoleTokens {
			tokens += p.Total
		}
	}
	return int(max(laneTokens*train.Records/max(tokens, 1), 1))
}

// PredictsTokens reports whether the job's data are text for next-token prediction.
func PredictsTokens(spec *job.Spec) bool {
	return spec.Data.Format == "language" || spec.Data.Format == "text"
}
