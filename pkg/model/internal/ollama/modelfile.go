// Package ollama writes the Modelfile of a language model.
//
// Ollama formats conversations with Go's templates, not with Jinja. The package renders short conversations with the model's
// own template, takes the texts between their messages, and builds a Go template from these. It keeps that only if both
// templates then agree on other conversations.
package ollama

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Model is what a Modelfile says.
type Model struct {
	Tokenizer *tokenizer.Tokenizer
	// Chat is nil if the model continues raw text.
	Chat *tokenizer.Chat
	// Arguments are those of its template in training.
	Arguments tokenizer.JSON
	// System is the default system message, or "".
	System    string
	EndTokens []int32
}

// Modelfile returns the Modelfile for the GGUF file at a path. The note says what it lacks, if anything.
func Modelfile(m Model, path string) (text, note string) {
	var b strings.Builder
	fmt.Fprintf(&b, "FROM %s\n", path)
	template, system := "{{ .Prompt }}", ""
	if m.Chat != nil {
		fallback := m.System // for one that SYSTEM cannot quote
		if quotable(m.System) {
			system, fallback = m.System, ""
		}
		template, note = translate(m, fallback)
	}
	if note != "" {
		fmt.Fprintf(&b, "# Note: %s.\n", note)
	}
	if template != "" {
		fmt.Fprintf(&b, "TEMPLATE \"\"\"%s\"\"\"\n", template)
	}
	if system != "" {
		fmt.Fprintf(&b, "SYSTEM \"\"\"%s\"\"\"\n", system)
	}
	for _, id := range m.EndTokens {
		if token, _ := m.Tokenizer.Token(id); m.Tokenizer.IsSpecial(id) && quotable(token) {
			fmt.Fprintf(&b, "PARAMETER stop \"\"\"%s\"\"\"\n", token)
		}
	}
	b.WriteString("PARAMETER repeat_penalty 1\n") // Ollama's default of 1.1 works against answers that copy from the prompt
	return b.String(), note
}

// addedStart returns the token that the tokenizer puts before every text, as Ollama's does, or "".
func addedStart(t *tokenizer.Tokenizer) string {
	if ids := t.Encode("", tokenizer.Options{}).IDs; len(ids) > 0 && ids[0] == t.Special().BOS {
		token, _ := t.Token(ids[0])
		return token
	}
	return ""
}

// quotable reports whether a text survives between triple quotes. A Modelfile has no escapes, and loses unprintable characters.
func quotable(text string) bool {
	return !strings.Contains(text, `"""`) && !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode15.IsPrint(r) })
}
