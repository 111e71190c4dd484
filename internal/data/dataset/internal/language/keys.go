package language

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/wording"
)

// fieldKeys specifies the JSON keys under which records store their prompts and answers. The zero value reads the
// standard layouts.
type fieldKeys struct {
	// Prompt and Answer, if not empty, are the keys to read instead of "prompt" and "completion".
	Prompt, Answer string
	// PromptsOnly allows records without an answer. For such a record, the parser sets example.Unanswered.
	PromptsOnly bool
	// Rules is the version of the rules for reading data, from the job field data.rules.
	Rules rules.Version
}

// nameKeys returns advice on how to select the keys or columns of prompts and answers. It must end the message.
func nameKeys() string {
	return "set data.prompt and data.answer" + remedy.OnCommandLine("use --prompt-column and --answer-column")
}

// Names returns the keys whose presence identifies a JSON object as a record.
func (k fieldKeys) Names() []string {
	return []string{cmp.Or(k.Prompt, "prompt"), cmp.Or(k.Answer, "completion"), "prompt", "messages", "conversations", "instruction", "text"}
}

// rename moves the values of the custom keys k.Prompt and k.Answer to the standard keys "prompt" and "completion", and
// reports whether it did so. It leaves a record in a standard layout alone if the record has neither custom key. A
// model that was trained with custom keys can thus be tested on standard files.
func (k fieldKeys) rename(object fields) (renamed bool, err error) {
	prompt, answer := cmp.Or(k.Prompt, "prompt"), cmp.Or(k.Answer, "completion")
	usual := slices.ContainsFunc([]string{"messages", "conversations", "prompt"}, object.has) || k.PromptsOnly && (object.has("text") || object.has("instruction"))
	missing := func(key, role string) error {
		return fmt.Errorf("the record has no key %q, only %s; set data.%s to the key that holds the %s%s",
			key, object.keys(), role, role, remedy.OnCommandLine("use --"+role+"-column"))
	}

	switch {
	case k.Prompt+k.Answer == "" || object[k.Prompt] == nil && object[k.Answer] == nil && usual:
		return false, nil
	case object[prompt] == nil:
		return false, missing(prompt, "prompt")
	case object[answer] == nil && !k.PromptsOnly:
		return false, missing(answer, "answer")
	case !object.has(prompt):
		return false, fmt.Errorf("%q is empty; add the prompt, or remove the record", prompt)
	}
	question, reply := asText(object.take(prompt)), asText(object.take(answer))
	object["prompt"], object["completion"] = question, reply
	return true, nil
}

// asText converts a JSON number, boolean or object to a JSON string. It leaves a list unchanged, because a list holds
// messages. It converts nil to null.
func asText(v value) value {
	switch {
	case v == nil:
		return value("null")
	case v[0] == '"' || v[0] == '[':
		return v
	}
	text, _ := json.Marshal(string(v)) // Marshaling a string cannot fail.
	return text
}

func (f fields) keys() string { return wording.ClipList(slices.Sorted(maps.Keys(f))) }
