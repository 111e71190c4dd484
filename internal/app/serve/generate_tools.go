package serve

import (
	"crypto/rand"
	"strings"
	"unicode"

	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// callFilter keeps tool calls out of the content of an answer that arrives in pieces.
type callFilter struct {
	tools  tokenizer.JSON
	single bool   // only the first call counts
	held   string // from the space before what may be a call
}

// add returns the part of the answer that is now known to be content.
func (f *callFilter) add(text string) string {
	f.held += text
	before := strings.TrimRightFunc(f.held[:model.BeforeToolCall(f.held)], unicode.IsSpace)
	f.held = f.held[len(before):]
	return before
}

// finish returns the rest of the content, and the calls in the form of OpenAI's API.
func (f *callFilter) finish(streamed bool) (content string, calls []map[string]any) {
	content, parsed := model.ParseToolCallsOf(f.held, f.tools)
	for i, call := range parsed {
		id := rand.Text()[:9] // some templates demand this length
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
