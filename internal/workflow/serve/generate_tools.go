package serve

import (
	"crypto/rand"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// callFilter separates tool calls from the ordinary content of a response that is generated piece by piece.
type callFilter struct {
	tools  tokenizer.JSON
	single bool // single is true if only the first tool call is returned.
	// held is the text that is withheld because it may be the start of a tool call, including the whitespace before it.
	held string
}

// add appends a piece of generated text. It returns the text that is now known not to belong to a tool call.
func (f *callFilter) add(text string) string {
	f.held += text
	before := strings.TrimRightFunc(f.held[:model.BeforeToolCall(f.held)], unicode.IsSpace)
	f.held = f.held[len(before):]
	return before
}

// finish parses the withheld text after generation has ended. It returns the remaining content, and the tool calls in
// the format of OpenAI's API.
func (f *callFilter) finish(streamed bool) (content string, calls []map[string]any) {
	content, parsed := model.ParseToolCallsOf(f.held, f.tools)
	for i, call := range parsed {
		id := rand.Text()[:9] // Some chat templates require ids of exactly nine characters.
		calls = append(calls, map[string]any{"id": id, "type": "function", "function": map[string]string{"name": call.Name, "arguments": string(call.Arguments)}})
		if streamed {
			calls[i]["index"] = i
		}
		if f.single {
			break
		}
	}
	return content, calls
}
