package ollama

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// modelOf returns a model whose tokenizer puts ^ before every text, and whose end token is $.
func modelOf(template, system string) Model {
	t := must(tokenizer.Load(os.DirFS("../../../../internal/data/dataset/testdata/letters")))
	return Model{Tokenizer: t, Chat: must(t.NewChat(template)), System: system, EndTokens: t.EndTokens()}
}

// command returns the argument of a command of a Modelfile.
func command(modelfile, name string) string {
	_, rest, _ := strings.Cut(modelfile, "\n"+name+` """`)
	text, _, _ := strings.Cut(rest, "\"\"\"\n")
	return text
}

const (
	prompt  = "{% if add_generation_prompt %}<assistant>\n{% endif %}"
	turns   = "{% for m in messages %}<{{ m.role }}>\n{{ m.content }}$\n{% endfor %}" + prompt
	weather = `[{"type": "function", "function": {"name": "weather", "description": "In \"°C\", \\ daily", "parameters": {"type": "object",
		"properties": {"city": {"type": "string"}, "days": {"type": "array", "items": {"type": "integer"}}}, "required": ["city", "days"]}}}]`
)

func TestPromptsAreThoseOfTheJinjaTemplate(t *testing.T) {
	plain := []tokenizer.Message{{Role: "system", Content: "Be {{ brief }}."}, {Role: "user", Content: "Hi,\n\"you\""}, {Role: "assistant", Content: "Yes?"}, {Role: "user", Content: "Zürich"}}
	calls := append(plain[:4:4], tokenizer.Message{Role: "assistant", ToolCalls: `[{"name": "weather", "arguments": {"city": "a\\\":,b", "days": [1, 2]}}]`},
		tokenizer.Message{Role: "tool", Content: `{"degrees":3}`})
	for name, c := range map[string]struct {
		template string
		tools    tokenizer.JSON
		messages []tokenizer.Message
	}{
		"default system": {"{% if messages[0].role != 'system' %}<system>\n\"\"\"}}\t$\n{% endif %}" + turns, "", plain},
		"start token":    {"{{ bos_token }}" + turns, "", plain},
		"folded system": {"{% set s = messages[0].role == 'system' %}{% for m in (messages[1:] if s else messages) %}<{{ m.role }}>\n" +
			"{{ messages[0].content + '\n\n' if s and loop.first }}{{ m.content }}${% endfor %}" + prompt, "", plain},
		"chatml": {string(must(os.ReadFile("../../../../internal/data/dataset/internal/language/chatml.jinja"))), weather, calls},
	} {
		m := modelOf(c.template, "")
		modelfile, note := Modelfile(m, ".")
		if note != "" || command(modelfile, "PARAMETER stop") != "$" || !quotable(command(modelfile, "TEMPLATE")) {
			t.Fatalf("%s: %s\n%s", name, note, modelfile)
		}
		for _, messages := range [][]tokenizer.Message{c.messages, c.messages[1:], c.messages[:2], c.messages[1:2]} {
			want := strings.TrimPrefix(must(must(m.Chat.With(c.tools, "")).Render(messages, true)), "^")
			if got := must(render(command(modelfile, "TEMPLATE"), c.tools, messages)); got != want {
				t.Errorf("%s:\ngot  %q\nwant %q", name, got, want)
			}
		}
	}
}

func TestSystemMessageOfTrainingIsTheDefault(t *testing.T) {
	if modelfile, _ := Modelfile(modelOf(turns, "Be\n\"brief\""), "."); command(modelfile, "SYSTEM") != "Be\n\"brief\"" {
		t.Error(modelfile)
	}
	const unquotable = "Say \"\"\" \u00a0"
	modelfile, _ := Modelfile(modelOf(turns, unquotable), ".")
	got := must(render(command(modelfile, "TEMPLATE"), "", []tokenizer.Message{{Role: "user", Content: "a"}}))
	if want := "<system>\n" + unquotable + "$\n<user>\na$\n<assistant>\n"; got != want || strings.Contains(modelfile, "SYSTEM") {
		t.Errorf("%q, want %q, from\n%s", got, want, modelfile)
	}
}

func TestWhatCannotBeTranslatedIsNamed(t *testing.T) {
	for template, want := range map[string]string{
		"{% for m in messages %}{{ loop.index }}: {{ m.content }}{% endfor %}": "could not be translated",
		"{% if tools %}{{ tools | tojson(indent=2) }}{% endif %}" + turns:      "does not support tools",
	} {
		modelfile, note := Modelfile(modelOf(template, ""), ".")
		if !strings.Contains(note, want) || !strings.Contains(modelfile, note) || (command(modelfile, "TEMPLATE") != "") != (want == "does not support tools") {
			t.Errorf("%q\n%s", note, modelfile)
		}
	}
	m := modelOf(turns, "")
	m.Chat = nil
	if modelfile, _ := Modelfile(m, "."); command(modelfile, "TEMPLATE") != "{{ .Prompt }}" {
		t.Error(modelfile)
	}
}

func TestOllamaFindsTheTagOfCalls(t *testing.T) {
	if !regexp.MustCompile(`{{ if \.ToolCalls }}({{ (if|range) [^}]*}}|\s)*<tool_call>`).MatchString(hermesCalls) {
		t.Errorf("more than the start of blocks comes before the tag:\n%s", hermesCalls)
	}
}
