// Package corpus turns documents and conversations into the token sequences that a pretrained
// language model is trained on, and prompts into the same tokens for generation.
//
// A sequence of n+1 tokens is a record of n positions: each predicts the token after it. Every
// prediction of a document has a loss; of a conversation, only those of the answers and of the
// tokens that end them. Sequences are never padded, so no token stands for padding.
package corpus

import (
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
}

const forms = `"text", "messages", or "prompt" and "completion"`

// Parse reads a line. It ignores other keys, such as an id.
func Parse(line []byte) (Example, error) {
	var value any
	if err := json.Unmarshal(line, &value); err != nil {
		return Example{}, fmt.Errorf("is not valid JSON (%w); write one whole object per line", err)
	}
	object, ok := value.(map[string]any)
	if !ok {
		return Example{}, errors.New("is not a JSON object; write one object per line, with " + forms)
	}
	var e Example
	var err error
	switch {
	case object["tools"] != nil:
		err = errors.New(`has "tools", which is not supported; describe the tools in the system message`)
	case object["messages"] != nil:
		e.Messages, err = messages(object["messages"], "messages", "")
	case object["completion"] != nil || object["prompt"] != nil && object["text"] == nil:
		prompt, err1 := messages(object["prompt"], "prompt", "user")
		completion, err2 := messages(object["completion"], "completion", "assistant")
		if e.Messages, err = append(prompt, completion...), err1; err == nil {
			err = err2
		}
	case object["text"] != nil:
		if e.Text, ok = object["text"].(string); !ok {
			err = errors.New(`"text" is not a string`)
		}
	default:
		err = fmt.Errorf("has the keys %s; expected %s", wording.ClipList(slices.Sorted(maps.Keys(object))), forms)
	}
	return e, err
}

// messages reads a list of messages or, if a role is given, a string.
func messages(value any, key, role string) ([]tokenizer.Message, error) {
	if text, ok := value.(string); ok && role != "" {
		return []tokenizer.Message{{Role: role, Content: text}}, nil
	}
	list, _ := value.([]any)
	switch {
	case len(list) > 0:
	case role != "":
		return nil, fmt.Errorf("%q is missing, or is not a string", key)
	default:
		return nil, fmt.Errorf(`%q must be a list like [{"role": "user", "content": "…"}, {"role": "assistant", "content": "…"}]`, key)
	}
	all := make([]tokenizer.Message, len(list))
	for i, item := range list {
		object, _ := item.(map[string]any)
		role, _ := object["role"].(string)
		content, ok := object["content"].(string)
		roles := []string{"system", "user", "assistant", "tool"}
		switch {
		case !slices.Contains(roles, role):
			return nil, fmt.Errorf("message %d has the role %q; expected one of %s", i+1, role, strings.Join(roles, ", "))
		case key == "prompt" && role == "assistant":
			return nil, fmt.Errorf(`message %d of "prompt" is an answer, which would be trained on; write the conversation as "messages" if that is meant`, i+1)
		case object["weight"] != nil && object["weight"] != 1.0:
			return nil, fmt.Errorf(`message %d has a "weight", which is not supported: every answer has a loss; remove the weight or the answer`, i+1)
		case object["tool_calls"] != nil:
			return nil, fmt.Errorf(`message %d has "tool_calls", which is not supported; write the calls into "content"`, i+1)
		case !ok:
			return nil, fmt.Errorf(`message %d: "content" is missing, or is not a string`, i+1)
		}
		all[i] = tokenizer.Message{Role: role, Content: content}
	}
	return all, nil
}

// System returns the system message that opens the conversation, or "".
func (e Example) System() string {
	if len(e.Messages) == 0 || e.Messages[0].Role != "system" {
		return ""
	}
	return e.Messages[0].Content
}
