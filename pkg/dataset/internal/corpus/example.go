// Package corpus turns documents and conversations into the token sequences that a pretrained
// language model is trained on, and prompts into the same tokens for generation.
//
// A sequence of n+1 tokens is a record of n positions: each predicts the token after it. Every
// prediction of a document has a loss; of a conversation, only those of the answers and of the
// tokens that end them. Sequences are never padded, so no token stands for padding.
package corpus

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Example is a line of a JSON Lines file: a document, or else a conversation.
type Example struct {
	Text     string
	Messages []tokenizer.Message
	// Unread lists the keys of the line that were not read, and may change its meaning.
	Unread []string
}

const forms = `"text", "messages", or "prompt" and "completion"`

// describesOrigin reports whether a key says which record this is or where it is from, and so changes nothing.
func describesOrigin(key string) bool {
	return strings.HasSuffix(key, "_id") || slices.Contains([]string{"id", "idx", "index", "uuid", "source", "url", "timestamp", "meta", "metadata"}, key)
}

// fields is a JSON object from which each key is removed when it is read.
type fields map[string]any

func (f fields) take(key string) any {
	value := f[key]
	delete(f, key)
	return value
}

// lacks reports whether a key is absent, null or an empty list, as tables of records fill it in.
func (f fields) lacks(key string) bool {
	list, isList := f[key].([]any)
	return f[key] == nil || isList && len(list) == 0
}

// noteUnread adds the keys that are left of an object to Unread.
func (e *Example) noteUnread(prefix string, object fields) {
	for _, key := range slices.Sorted(maps.Keys(object)) {
		if !object.lacks(key) && !describesOrigin(key) {
			e.Unread = append(e.Unread, prefix+key)
		}
	}
}

// Parse reads a line.
func Parse(line []byte) (e Example, err error) {
	var value any
	if err := json.Unmarshal(line, &value); err != nil {
		return e, fmt.Errorf("is not valid JSON (%w); write one whole object per line", err)
	}
	all, ok := value.(map[string]any)
	if !ok {
		return e, errors.New("is not a JSON object; write one object per line, with " + forms)
	}
	object := fields(all)
	switch {
	case !object.lacks("tools"):
		err = errors.New(`has "tools", which is not supported; describe the tools in the system message`)
	case object["messages"] != nil:
		err = cmp.Or(e.addMessages(object, "messages", ""), e.readConversationKeys(object))
	case object["completion"] != nil || object["prompt"] != nil && object["text"] == nil:
		err = cmp.Or(e.addMessages(object, "prompt", "user"), e.addMessages(object, "completion", "assistant"), e.readConversationKeys(object))
	case object["text"] != nil:
		if e.Text, ok = object.take("text").(string); !ok {
			err = errors.New(`"text" is not a string`)
		}
	default:
		err = fmt.Errorf("has the keys %s; expected %s", wording.ClipList(slices.Sorted(maps.Keys(object))), forms)
	}
	e.noteUnread("", object)
	return e, err
}

// readConversationKeys reads the keys beside the messages: a rating, and the system message.
func (e *Example) readConversationKeys(object fields) error {
	switch label := object["label"]; label {
	case false, 0.0:
		return fmt.Errorf(`has "label": %v, which marks a bad answer; preference tuning is not supported, so remove such lines, or the key if it means something else`, label)
	case true, 1.0:
		object.take("label")
	}
	value := object.take("system")
	switch system, ok := value.(string); {
	case value != nil && !ok:
		return errors.New(`"system" is not a string`)
	case system == "" || system == e.System():
	case len(e.Messages) > 0 && e.Messages[0].Role == "system":
		return errors.New(`has "system" and another system message; keep one of them`)
	default:
		e.Messages = slices.Insert(e.Messages, 0, tokenizer.Message{Role: "system", Content: system})
	}
	return nil
}

// addMessages reads a list of messages or, if a role is given, a string.
func (e *Example) addMessages(object fields, key, role string) error {
	value := object.take(key)
	if text, ok := value.(string); ok && role != "" {
		e.Messages = append(e.Messages, tokenizer.Message{Role: role, Content: text})
		return nil
	}
	list, _ := value.([]any)
	switch {
	case len(list) > 0:
	case role != "":
		return fmt.Errorf("%q is missing, or is not a string", key)
	default:
		return fmt.Errorf(`%q must be a list like [{"role": "user", "content": "…"}, {"role": "assistant", "content": "…"}]`, key)
	}
	for i, item := range list {
		all, _ := item.(map[string]any)
		message := fields(all)
		role, _ := message.take("role").(string)
		content, ok := message.take("content").(string)
		roles, weight := []string{"system", "user", "assistant", "tool"}, message.take("weight")
		switch {
		case !slices.Contains(roles, role):
			return fmt.Errorf("message %d has the role %q; expected one of %s", i+1, role, strings.Join(roles, ", "))
		case key == "prompt" && role == "assistant":
			return fmt.Errorf(`message %d of "prompt" is an answer, which would be trained on; write the conversation as "messages" if that is meant`, i+1)
		case weight != nil && weight != 1.0:
			return fmt.Errorf(`message %d has a "weight", which is not supported: every answer has a loss; remove the weight or the answer`, i+1)
		case !message.lacks("tool_calls"):
			return fmt.Errorf(`message %d has "tool_calls", which is not supported; write the calls into "content"`, i+1)
		case !ok:
			return fmt.Errorf(`message %d: "content" is missing, or is not a string`, i+1)
		}
		e.Messages = append(e.Messages, tokenizer.Message{Role: role, Content: content})
		e.noteUnread(key+"[].", message)
	}
	return nil
}

// System returns the system message that opens the conversation, or "".
func (e Example) System() string {
	if len(e.Messages) == 0 || e.Messages[0].Role != "system" {
		return ""
	}
	return e.Messages[0].Content
}
