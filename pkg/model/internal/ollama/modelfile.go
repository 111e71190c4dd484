// Package ollama writes the Ollama Modelfile for a language model.
//
// Ollama formats conversations with Go templates, while models come with Jinja templates. To translate a template, the
// package renders short probe conversations with it, extracts the text between their messages, and builds a Go template
// from those pieces. It uses the result only if both templates also agree on other conversations.
//
// Some differences from training remain. Ollama sorts tool properties and call arguments by name, and drops the parts
// of a JSON schema that it does not know. The translated template does not trim messages, and it leaves out the
// reasoning of earlier turns. A raw prompt for Gemma 4 must begin with <bos>.
package ollama

import (
	"fmt"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Model holds the properties of a language model that go into its Modelfile.
type Model struct {
	Tokenizer *tokenizer.Tokenizer
	// Chat is the chat template. It is nil if the model continues raw text.
	Chat *tokenizer.Chat
	// Arguments holds the template arguments that were used in training.
	Arguments tokenizer.JSON
	// System is the default system message, or "".
	System    string
	EndTokens []int32
}

// Modelfile returns the Modelfile for the GGUF file or the model folder at path. The second result describes what could
// not be translated, and is "" if everything was.
func Modelfile(m Model, path string) (text, note string) {
	var b strings.Builder
	fmt.Fprintf(&b, "FROM %s\n", path)
	template, system := "{{ .Prompt }}", ""
	if m.Chat != nil {
		// If the SYSTEM directive cannot quote the system message, build the message into the template instead.
		fallback := m.System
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
	// Disable the penalty, because Ollama's default of 1.1 hurts answers that copy from the prompt.
	b.WriteString("PARAMETER repeat_penalty 1\n")
	return b.String(), note
}

// addedStart returns the start token that the tokenizer prepends to every text, or "" if there is none. Ollama's
// tokenizer prepends the same token.
func addedStart(t *tokenizer.Tokenizer) string {
	if ids := t.Encode("", tokenizer.Options{}).IDs; len(ids) > 0 && ids[0] == t.Special().BOS {
		token, _ := t.Token(ids[0])
		return token
	}
	return ""
}

// quotable reports whether text can be written between triple quotes in a Modelfile. The format has no escape
// sequences, and drops unprintable characters.
func quotable(text string) bool {
	return !strings.Contains(text, `"""`) && !strings.ContainsFunc(text, func(r rune) bool { return r != '\n' && !unicode15.IsPrint(r) })
}
