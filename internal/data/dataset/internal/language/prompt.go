package language

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Prompter encodes prompts for generation in the same way as the training data were encoded. It is safe for concurrent
// use.
type Prompter struct {
	encoder exampleEncoder
	input   *shard.Tokenizer
	// system and arguments are the system message and the template arguments that the training conversations shared.
	// They are the defaults for conversations that have none of their own.
	system    string
	arguments tokenizer.JSON
}

// Prompter returns a Prompter for the model that m describes. It reads only m.Input and m.Fit.
func (o *Language) Prompter(m *shard.Manifest) (*Prompter, error) {
	c, err := o.encoder(m)
	if err == nil {
		_, err = o.planes(m, true)
	}
	if err != nil {
		return nil, err
	}
	return (&Prompter{c, m.Fit.TokenizerOf(LanguageInput), m.Fit.System, tokenizer.JSON(m.Fit.TemplateArguments)}).With("", "")
}

// With returns a Prompter that passes the given tool schemas and arguments to the chat template, as
// [tokenizer.Chat.With] does. If arguments is empty, the template gets the arguments that were used in training.
func (p *Prompter) With(tools, arguments tokenizer.JSON) (*Prompter, error) {
	c, err := p.encoder.With(tools, cmp.Or(arguments, p.arguments))
	if err != nil {
		return nil, err
	}
	return &Prompter{c, p.input, p.system, p.arguments}, nil
}

// HasTemplate reports whether there is a chat template.
func (p *Prompter) HasTemplate() bool { return p.encoder.Chat != nil }

// Conversation returns the tokens from which the model generates its next answer. If the conversation has no system
// message, the system message of the training data is added.
func (p *Prompter) Conversation(messages []tokenizer.Message) ([]int32, error) {
	return p.encoder.Prompt(p.withSystem(messages))
}

func (p *Prompter) withSystem(messages []tokenizer.Message) []tokenizer.Message {
	if p.system == "" || len(messages) == 0 || messages[0].Role == "system" {
		return messages
	}
	return slices.Concat([]tokenizer.Message{{Role: "system", Content: p.system}}, messages)
}

// records encodes a conversation for training or evaluation. Each answer is preceded by exactly the tokens that would
// be its prompt in generation. The boolean result is true if the reasoning of the last message is left out of training,
// which happens when the template's prompt closes the thinking block.
//
// The tokens and loss masks equal those of TRL's SFTTrainer with assistant_only_loss, except in these cases:
//
//   - A line break after the end token has no loss, because the model never generates it.
//   - A Qwen3 conversation gets one record per answer. TRL builds one record, with a changed template that keeps all
//     reasoning.
//   - If the prompt opens <think> and the answer has no reasoning, the model learns to close the block. TRL removes
//     <think> from the prompt.
//   - For SmolLM3, DeepSeek-R1 and the first templates of Gemma 4, reasoning_content becomes the thinking block. TRL
//     drops it.
//   - If only the prompt of Gemma 4 has an empty or open thinking block, the answer follows that prompt in a record of
//     its own. TRL omits the block.
//   - Tool arguments that are given as a string are parsed. TRL passes the string to the template.
func (p *Prompter) records(x example) (records []tokenizer.Conversation, cut truncation, unreasoned bool, err error) {
	if p, err = p.With(x.Tools, x.Arguments); err != nil {
		return nil, cut, false, err
	}
	messages := p.withSystem(x.Messages)
	records, cut, err = p.encoder.Records(messages)
	return records, cut, p.HasTemplate() && p.encoder.Chat.DropsReasoning(messages), err
}

// prompt returns the tokens that precede the last answer of the example x. The answer itself may be missing. If the
// boolean argument is true, a plain text is treated as a user message.
func (p *Prompter) prompt(x example, markup chatMarkup, chats bool) ([]int32, error) {
	messages := x.Messages
	switch isText := messages == nil && x.Text != ""; {
	case markup.Has(x):
		return markup.Prompt(x), nil
	case isText && !chats:
		return p.Text(x.Text), nil
	case isText:
		messages = []tokenizer.Message{{Role: "user", Content: x.Text}}
	}
	for len(messages) > 0 && messages[len(messages)-1].Role == "assistant" {
		messages = messages[:len(messages)-1]
	}
	if len(messages) == 0 {
		return nil, errors.New("the record has no prompt; add a user message")
	}
	p, err := p.With(x.Tools, x.Arguments)
	if err != nil {
		return nil, err
	}
	return p.Conversation(messages)
}

// Text tokenizes a prompt without applying the chat template. It always returns at least one token.
func (p *Prompter) Text(text string) []int32 { return p.encoder.RawPrompt(text) }

// EndTokens returns the tokens at which generation stops.
func (p *Prompter) EndTokens() []int32 { return p.encoder.EndTokens() }

// AnswerEnd returns the token that ends an answer in training.
func (p *Prompter) AnswerEnd() int32 { return p.encoder.AnswerEnd() }

// Tokenizer returns the model's tokenizer.
func (p *Prompter) Tokenizer() *tokenizer.Tokenizer { return p.encoder.Tokenizer }
