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
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// NoTemplate is the Language.Template with which a completion follows its prompt directly.
const NoTemplate = "none"

// chatML is the built-in template. It writes tools as Hermes and Qwen2.5 do, with Qwen's wording.
//
//go:embed chatml.jinja
var chatML string

// chatMLFor adapts chatML to a tokenizer: it begins with the start token if texts do, and its turns end
// with the end token if there is no <|im_end|>.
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

// FittedChat is Chat for a trained model: without the default system turn if its formatted chats had none.
func (o *Language) FittedChat(t *tokenizer.Tokenizer, fit shard.Fit) (*tokenizer.Chat, error) {
	chat, err := o.Chat(t)
	if chat != nil && fit.Omitted != "" {
		chat = cmp.Or(chatWithout(t, chat, fit.Omitted), chat)
	}
	return chat, err
}

// Chat returns the chat template that formats the conversations for a model's tokenizer, or nil if there
// is none. TemplateArguments are defaults in its source, so they go wherever the template goes.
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
	if chat != nil { // most runaway templates show it on any conversation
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
			return nil, &core.Error{Path: "data.template_arguments." + name, Msg: "no chat template of this job reads it; remove it"}
		}
		fmt.Fprintf(&defaults, "{%%- if %s is not defined %%}{%%- set %[1]s = %#v %%}{%%- endif %%}\n", name, o.TemplateArguments[name])
	}
	return t.NewChat(defaults.String() + chat.Source())
}
