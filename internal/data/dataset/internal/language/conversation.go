package language

import (
	"errors"
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// errTooLong means that the first answer of a conversation does not fit within the maximum length. The caller should
// skip the conversation and count it for a warning.
var errTooLong = errors.New("the answer does not fit the maximum length")

// chatMLName is the value of data.template that selects the built-in template.
const chatMLName = "chatml"

var (
	errToolsNeedTemplate = errors.New("a conversation with tools requires a chat template; use " + remedy.Set("data.template", chatMLName))
	errNoAnswer          = errors.New(`the conversation has no answer to learn: end it with a message with the role "assistant"`)
)

// minPrompt is the minimum number of tokens that a message keeps when it is truncated.
const minPrompt = 16

// exampleEncoder encodes documents and conversations as sequences of at most Length+1 tokens. The tokenizer must have
// an end-of-sequence token.
type exampleEncoder struct {
	Tokenizer *tokenizer.Tokenizer
	// Chat is the chat template. If it is nil, an answer follows its prompt directly.
	Chat   *tokenizer.Chat
	Length int
	// Verbatim passes messages to the template unchanged, as older versions of data.rules require. Otherwise the
	// encoder first removes the tool markup that Hermes-style data already contain, so that the template does not
	// repeat it.
	Verbatim bool

	// tools and arguments are the tool schemas and the template arguments that were last passed to With.
	tools, arguments tokenizer.JSON
}

// With returns a copy of the encoder that passes the given tool schemas and template arguments to its chat template. It
// returns an error if there are tools but no template.
func (e exampleEncoder) With(tools, arguments tokenizer.JSON) (_ exampleEncoder, err error) {
	e.tools, e.arguments = tools, arguments
	if e.Chat != nil {
		e.Chat, err = e.Chat.With(tools, arguments)
	} else if tools != "" {
		err = errToolsNeedTemplate
	}
	return e, err
}

// Prompt returns the tokens from which the model generates its answer to messages. In training, the same tokens precede
// that answer.
func (e exampleEncoder) Prompt(messages []tokenizer.Message) ([]int32, error) {
	e, messages = e.dedupeToolMarkup(messages)
	switch {
	case e.Chat != nil:
		ids, err := e.Chat.EncodePrompt(messages)
		return ids, withRemedy(err)
	case len(messages) != 1 || messages[0].Role != "user":
		return nil, errors.New("a conversation with a system message or several turns requires a chat template; choose an instruction-tuned model, or use " + remedy.Set("data.template", chatMLName))
	}
	return e.RawPrompt(messages[0].Content), nil
}

// withRemedy adds advice on setting data.template to an error that an unsuitable chat template has caused. It returns
// other errors unchanged.
func withRemedy(err error) error {
	switch {
	case errors.Is(err, tokenizer.ErrTemplateLimit):
		return fmt.Errorf("%w; set data.template of the job to another template", err)
	case errors.Is(err, tokenizer.ErrToolsDropped):
		return fmt.Errorf("%w; train with %s, the built-in template with tools", err, remedy.Set("data.template", chatMLName))
	}
	return err
}

// RawPrompt tokenizes a prompt without applying the chat template. It always returns at least one token.
func (e exampleEncoder) RawPrompt(text string) []int32 {
	if ids := offload.Opening(e.Tokenizer, text); len(ids) > 0 {
		return ids
	}
	special := e.Tokenizer.Special()
	if special.BOS >= 0 {
		return []int32{special.BOS}
	}
	return []int32{special.EOS} // Without a start token, begin as if another document had just ended.
}

// Records encodes a conversation, normally as a single record.
//
// Some templates rewrite an answer once further turns follow it. In that case each answer gets its own record, with the
// history that the model would see when it generates that answer.
//
// The time is linear in the length of the conversation or, with a record for each answer, in the tokens of the records
// that fit. It is quadratic for a template that changes the turns before the previous question. It is also quadratic
// for a tokenizer whose turn tokens are all normalized, or are not added tokens.
//
// The second result describes what was dropped to fit the maximum length. It is also valid if the error is errTooLong.
func (e exampleEncoder) Records(messages []tokenizer.Message) (records []tokenizer.Conversation, cut truncation, err error) {
	e, messages = e.dedupeToolMarkup(messages)
	c, cut, err := e.fit(messages, e.encode)
	if err == nil || e.Chat == nil || errors.Is(err, errTooLong) || errors.Is(err, tokenizer.ErrTemplateLimit) || errors.Is(err, tokenizer.ErrToolsDropped) {
		return []tokenizer.Conversation{c}, cut, err
	}

	// The conversation cannot be encoded as a whole, so encode each answer separately. Stop at the first answer that
	// does not fit. Only the first answer is kept if it fits after its prompt has been shortened.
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

// ended appends the end-of-sequence token to ids, unless ids already ends with it.
func (e exampleEncoder) ended(ids []int32) []int32 {
	if end := e.Tokenizer.Special().EOS; len(ids) == 0 || ids[len(ids)-1] != end {
		return append(ids, end)
	}
	return ids
}

// EndTokens returns the tokens at which generation stops: the tokenizer's end tokens, plus the token that ends an
// answer in training.
func (e exampleEncoder) EndTokens() []int32 {
	ends := e.Tokenizer.EndTokens()
	if end := e.AnswerEnd(); !slices.Contains(ends, end) {
		ends = append(ends, end)
	}
	return ends
}

// AnswerEnd returns the token that ends an answer in training, which it finds by encoding a tiny conversation. If that
// fails, it returns the tokenizer's end-of-sequence token.
func (e exampleEncoder) AnswerEnd() int32 {
	e.Length = 1 << 20
	records, _, err := e.Records([]tokenizer.Message{{Role: "user", Content: "a"}, {Role: "assistant", Content: "b"}})
	if err != nil {
		return e.Tokenizer.Special().EOS
	}
	return records[0].IDs[len(records[0].IDs)-1]
}
