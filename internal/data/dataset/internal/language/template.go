package language

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// NoTemplate is the value of Language.Template that disables the chat template. A completion then follows its prompt
// directly.
const NoTemplate = "none"

// chatML is the built-in template. It writes tools as Hermes and Qwen2.5 do, with Qwen's wording.
//
//go:embed chatml.jinja
var chatML string

// chatMLFor returns the built-in ChatML template, adapted to a tokenizer. The template begins with the start token if
// the tokenizer adds one to texts. It ends turns with the end-of-sequence token if the tokenizer has no special token
// <|im_end|>.
func chatMLFor(t *tokenizer.Tokenizer) string {
	const turnEnd = "<|im_end|>"
	source := chatML
	if id, ok := t.ID(turnEnd); !ok || !t.IsSpecial(id) {
		source = strings.ReplaceAll(source, turnEnd, "' + eos_token + '")
	}
	if ids := t.Encode("a", tokenizer.Options{}).IDs; len(ids) > 1 && ids[0] == t.Special().BOS {
		source = "{{- bos_token }}\n" + source
	}
	return source
}

// FittedChat returns the chat template of a trained model. It is like [Language.Chat], but removes the template's
// default system turn if the model was trained on preformatted chats without that turn.
func (o *Language) FittedChat(t *tokenizer.Tokenizer, fit shard.Fit) (*tokenizer.Chat, error) {
	chat, err := o.Chat(t)
	if chat != nil && fit.Omitted != "" {
		chat = cmp.Or(chatWithout(t, chat, fit.Omitted), chat)
	}
	return chat, err
}

// Chat returns the chat template that formats conversations for the tokenizer t, or nil if there is none. It writes
// o.TemplateArguments into the template's source as defaults, so that they apply wherever the template is used.
func (o *Language) Chat(t *tokenizer.Tokenizer) (chat *tokenizer.Chat, err error) {
	switch o.Template {
	case NoTemplate:
	case "":
		chat, err = t.Chat()
	case chatMLName:
		chat, err = t.NewChat(chatMLFor(t))
	default:
		chat, err = t.NewChat(o.Template)
	}
	// Render a trivial conversation to detect a template that exceeds its resource limits. Most such templates do so on
	// any input.
	if chat != nil {
		if _, runaway := chat.Render([]tokenizer.Message{{Role: "user", Content: "Hello"}}, true); errors.Is(runaway, tokenizer.ErrTemplateLimit) {
			err = runaway
		}
	}
	if err != nil && !errors.Is(err, tokenizer.ErrNoChatTemplate) {
		return nil, &core.Error{Path: "data.template", Msg: fmt.Sprintf("%v; use another template, as in %s", err, remedy.Set("data.template", NoTemplate)), Err: err}
	}
	if len(o.TemplateArguments) == 0 {
		return chat, nil
	}
	var defaults strings.Builder
	for _, name := range slices.Sorted(maps.Keys(o.TemplateArguments)) {
		if chat == nil || !strings.Contains(chat.Source(), name) {
			return nil, &core.Error{Path: "data.template_arguments." + name, Msg: "this argument has no effect, because no chat template " +
				"of the job uses it; remove it from data.template_arguments"}
		}
		fmt.Fprintf(&defaults, "{%%- if %s is not defined %%}{%%- set %[1]s = %#v %%}{%%- endif %%}\n", name, o.TemplateArguments[name])
	}
	return t.NewChat(defaults.String() + chat.Source())
}
