package language

import (
	"cmp"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Prompter encodes prompts for generation as it encodes the training data. It is safe for concurrent use.
type Prompter struct {
	encoder exampleEncoder
	input   *shard.Tokenizer
	// What all training conversations had, and what others get by default:
	system    string
	arguments tokenizer.JSON
}

// Prompter returns the Prompter for a manifest, of which it reads Input and Fit.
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

// With returns a Prompter that offers tools and gives the template arguments, as tokenizer.Chat.With does.
// Without arguments, the template gets those of training.
func (p *Prompter) With(tools, arguments tokenizer.JSON) (*Prompter, error) {
	c, err := p.encoder.With(tools, cmp.Or(arguments, p.arguments))
	if err != nil {
		return nil, err
	}
	return &Prompter{c, p.input, p.system, p.arguments}, nil
}

// HasTemplate reports whether there is a chat template.
func (p *Prompter) HasTemplate() bool { return p.encoder.Chat != nil }

// Conversation returns the tokens after which the model generates its next answer. Without a system message, it
// gets that of training.
func (p *Prompter) Conversation(messages []tokenizer.Message) ([]int32, error) {
	return p.encoder.Prompt(p.withSystem(messages))
}

func (p *Prompter) withSystem(messages []tokenizer.Message) []tokenizer.Message {
	if p.system == "" || len(messages) == 0 || messages[0].Role == "system" {
		return messages
	}
	return slices.Concat([]tokenizer.Message{{Role: "system", Content: p.system}}, messages)
}

// records encodes a conversation for its loss. Each answer follows the tokens that prompt returns for it.
// unreasoned is the result of tokenizer.Chat.DropsReasoning.
func (p *Prompter) records(x example) (records []tokenizer.Conversation, cut truncation, unreasoned bool, err error) {
	if p, err = p.With(x.Tools, x.Arguments); err != nil {
		return nil, cut, false, err
	}
	messages := p.withSystem(x.Messages)
	records, cut, err = p.encoder.Records(messages)
	return records, cut, p.HasTemplate() && p.encoder.Chat.DropsReasoning(messages), err
}

// prompt returns the tokens before the last answer of an example, which may lack it. chats makes a text a user's message.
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
		return nil, errors.New("has no prompt; add a message of the user")
	}
	p, err := p.With(x.Tools, x.Arguments)
	if err != nil {
		return nil, err
	}
	return p.Conversation(messages)
}

// Text returns the tokens of a raw text, at least one.
func (p *Prompter) Text(text string) []int32 { return p.encoder.RawPrompt(text) }

// EndTokens returns the tokens at which generation stops.
func (p *Prompter) EndTokens() []int32 { return p.encoder.EndTokens() }

// AnswerEnd returns the token that ends an answer in training.
func (p *Prompter) AnswerEnd() int32 { return p.encoder.AnswerEnd() }

// Tokenizer returns the model's tokenizer.
func (p *Prompter) Tokenizer() *tokenizer.Tokenizer { return p.encoder.Tokenizer }
