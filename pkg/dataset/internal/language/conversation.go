package language

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/input/offload"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// errTooLong means that the first answer of a conversation does not fit. Skip and count it.
var errTooLong = errors.New("the answer does not fit the maximum length")

// chatMLName is the value of data.template that selects the built-in template.
const chatMLName = "chatml"

var (
	errToolsNeedTemplate = errors.New("tools need a chat template; use " + remedy.Set("data.template", chatMLName))
	errNoAnswer          = errors.New(`the conversation has no answer to learn: end it with a message with the role "assistant"`)
)

// minPrompt is the number of tokens that truncation leaves of a message.
const minPrompt = 16

// exampleEncoder makes sequences of at most Length+1 tokens. The tokenizer must have an end token.
type exampleEncoder struct {
	Tokenizer *tokenizer.Tokenizer
	// Chat is nil without a template: an answer then follows its prompt directly.
	Chat   *tokenizer.Chat
	Length int
	// Verbatim gives data in the Hermes style to the template as they are.
	Verbatim bool

	tools, arguments tokenizer.JSON // that Chat has
}

// With returns an encoder whose template gets tools and arguments.
func (e exampleEncoder) With(tools, arguments tokenizer.JSON) (_ exampleEncoder, err error) {
	if e.tools, e.arguments = tools, arguments; e.Chat != nil {
		e.Chat, err = e.Chat.With(tools, arguments)
	} else if tools != "" {
		err = errToolsNeedTemplate
	}
	return e, err
}

// Prompt returns the tokens after which the model generates an answer. They are those before that
// answer in training.
func (e exampleEncoder) Prompt(messages []tokenizer.Message) ([]int32, error) {
	switch e, messages = e.once(messages); {
	case e.Chat != nil:
		ids, err := e.Chat.EncodePrompt(messages)
		return ids, withRemedy(err)
	case len(messages) != 1 || messages[0].Role != "user":
		return nil, errors.New("a system message or several turns need a chat template; choose an instruction-tuned model, or a template, as in " + remedy.Set("data.template", chatMLName))
	}
	return e.RawPrompt(messages[0].Content), nil
}

// withRemedy names the field for a template that does not suit.
func withRemedy(err error) error {
	switch {
	case errors.Is(err, tokenizer.ErrTemplateLimit):
		return fmt.Errorf("%w; set data.template of the job to another template", err)
	case errors.Is(err, tokenizer.ErrToolsDropped):
		return fmt.Errorf("%w; train with %s, the built-in template with tools", err, remedy.Set("data.template", chatMLName))
	}
	return err
}

// RawPrompt returns the tokens of a prompt without a template, at least one.
func (e exampleEncoder) RawPrompt(text string) []int32 {
	if ids := offload.Opening(e.Tokenizer, text); len(ids) > 0 {
		return ids
	}
	special := e.Tokenizer.Special()
	if special.BOS >= 0 {
		return []int32{special.BOS}
	}
	return []int32{special.EOS} // as after another document
}

// Records encodes a conversation as one record. If the template rewrites answers once further turns
// follow, each answer gets a record of its own, with the history that generation would see. errTooLong comes with its truncation.
func (e exampleEncoder) Records(messages []tokenizer.Message) (records []tokenizer.Conversation, cut truncation, err error) {
	e, messages = e.once(messages)
	c, cut, err := e.fit(messages, e.encode)
	if err == nil || e.Chat == nil || errors.Is(err, errTooLong) || errors.Is(err, tokenizer.ErrTemplateLimit) || errors.Is(err, tokenizer.ErrToolsDropped) {
		return []tokenizer.Conversation{c}, cut, err
	}

	for i := 1; i < len(messages); i++ {
		if !isLearned(messages[i]) {
			continue
		}
		var own truncation
		c, own, err = e.fit(messages[:i+1], e.Chat.EncodeLastAnswer)
		cut.Needed = max(cut.Needed, own.Needed)

		switch tooLong := errors.Is(err, errTooLong); {
		case tooLong && records == nil:
			return nil, e.cutFrom(cut, c, messages, i), err
		case tooLong, own.Needed > 0 && records != nil:
			return records, e.cutFrom(cut, c, messages, i), nil
		case err != nil:
			return records, cut, err
		}
		records = append(records, c)
	}
	return records, cut, err
}

func isLearned(m tokenizer.Message) bool { return m.Role == "assistant" && !m.NoLoss }

func (e exampleEncoder) encode(messages []tokenizer.Message) (tokenizer.Conversation, error) {
	if e.Chat != nil {
		return e.Chat.EncodeConversation(messages)
	}
	last := len(messages) - 1
	if messages[last].ToolCalls != "" {
		return tokenizer.Conversation{}, errToolsNeedTemplate
	}
	if !isLearned(messages[last]) {
		return tokenizer.Conversation{}, errNoAnswer
	}
	prompt, err := e.Prompt(messages[:last])
	return answered(prompt, e.ended(offload.Continuation(e.Tokenizer, messages[last].Content))), err
}

func answered(prompt, answer []int32) tokenizer.Conversation {
	return tokenizer.Conversation{IDs: slices.Concat(prompt, answer), Answer: slices.Concat(make([]bool, len(prompt)), slices.Repeat([]bool{true}, len(answer)))}
}

// ended appends the end token, unless it is there.
func (e exampleEncoder) ended(ids []int32) []int32 {
	if end := e.Tokenizer.Special().EOS; len(ids) == 0 || ids[len(ids)-1] != end {
		return append(ids, end)
	}
	return ids
}

// EndTokens returns the tokens at which generation stops: those of the tokenizer, and the one that
// ends an answer in training.
func (e exampleEncoder) EndTokens() []int32 {
	ends := e.Tokenizer.EndTokens()
	if end := e.AnswerEnd(); !slices.Contains(ends, end) {
		ends = append(ends, end)
	}
	return ends
}

// AnswerEnd returns the token that ends an answer in training, or else the tokenizer's end token.
func (e exampleEncoder) AnswerEnd() int32 {
	e.Length = 1 << 20
	records, _, err := e.Records([]tokenizer.Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}})
	if err != nil {
		return e.Tokenizer.Special().EOS
	}
	return records[0].IDs[len(records[0].IDs)-1]
}
