package language

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/rules"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// fieldKeys say where records have their prompts and answers. The zero value reads the usual forms.
type fieldKeys struct {
	// Prompt and Answer, unless they are "", replace the keys "prompt" and "completion".
	Prompt, Answer string
	// PromptsOnly means that a record needs no answer. One without is Unanswered.
	PromptsOnly bool
	// Rules is the job's data.rules.
	Rules rules.Version
}

const nameKeys = "or name the two with --prompt-column and --answer-column, in a job file data.prompt and data.answer"

// Names returns the keys that show an object to be a record.
func (k fieldKeys) Names() []string {
	return []string{cmp.Or(k.Prompt, "prompt"), cmp.Or(k.Answer, "completion"), "prompt", "messages", "conversations", "instruction", "text"}
}

// rename gives the prompt and the answer of a record their usual keys, and reports whether it has done so.
// A conversation that has neither stays as it is, so that a model can be tested on files in the usual forms.
func (k fieldKeys) rename(object fields) (renamed bool, err error) {
	prompt, answer := cmp.Or(k.Prompt, "prompt"), cmp.Or(k.Answer, "completion")
	usual := slices.ContainsFunc([]string{"messages", "conversations", "prompt"}, object.has) || k.PromptsOnly && (object.has("text") || object.has("instruction"))
	const missing = "has no %q; it has %s. Name the key of the %[3]s with --%[3]s-column, in a job file data.%[3]s"
	switch {
	case k.Prompt+k.Answer == "" || object[k.Prompt] == nil && object[k.Answer] == nil && usual:
		return false, nil
	case object[prompt] == nil:
		return false, fmt.Errorf(missing, prompt, object.keys(), "prompt")
	case object[answer] == nil && !k.PromptsOnly:
		return false, fmt.Errorf(missing, answer, object.keys(), "answer")
	case !object.has(prompt):
		return false, fmt.Errorf("%q is empty; add the prompt, or remove the record", prompt)
	}
	question, reply := asText(object.take(prompt)), asText(object.take(answer))
	object["prompt"], object["completion"] = question, reply
	return true, nil
}

// asText writes a number, a boolean or an object as a string. A list stays, as it holds messages, and none becomes null.
func asText(v value) value {
	switch {
	case v == nil:
		return value("null")
	case v[0] == '"' || v[0] == '[':
		return v
	}
	text, _ := json.Marshal(string(v)) // a string always has a JSON form
	return text
}

func (f fields) keys() string { return wording.ClipList(slices.Sorted(maps.Keys(f))) }
