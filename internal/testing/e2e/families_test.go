package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/domain/reasoning"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// servedCase is a training whose result llama-server runs.
type servedCase struct {
	family randommodel.Family
	data   string // further fields of the job's data
	// formatted trains on texts in the template, and reasons on answers with reasoning.
	formatted, reasons bool
	arguments          string // chat_template_kwargs of the records
}

func servedCases() map[string]servedCase {
	const thinks, direct = ", template_arguments: {enable_thinking: true}", ", template_arguments: {enable_thinking: false}"
	cases := map[string]servedCase{}
	for _, f := range randommodel.Families() {
		cases[f.Name] = servedCase{family: f}
	}
	for _, name := range []string{"qwen3", "qwen3.5", "smollm3"} {
		cases[name+" without thinking"] = servedCase{family: cases[name].family, data: direct}
	}
	for _, name := range []string{"qwen3.5-small", "gemma4"} {
		cases[name+" with thinking"] = servedCase{family: cases[name].family, data: thinks, reasons: true}
	}
	for _, name := range []string{"gemma3", "gemma4-e"} {
		cases[name+" formatted"] = servedCase{family: cases[name].family, formatted: true}
	}
	cases["gpt2 with chatml"] = servedCase{family: cases["gpt2"].family, data: ", template: chatml"}
	cases["smollm2 with arguments"] = servedCase{family: cases["smollm2"].family, data: fmt.Sprintf(", template: %q", argumentsTemplate),
		arguments: `{"a": "Caf\u00e9\ud83d\ude00\/\"'\\\r\n\t\b\f\u001b\u2028%}{{", "b": {"z": [null, true], "\u00e9": {"y": {}}}, "c": [-1, -25e-2], "d": null, ` +
			`"e": [1e300, 1e-320, 18446744073709551616, "\u0000"], "no-name": 1}`}
	return cases
}

const argumentsTemplate = "{% if a is defined %}{{ a }}{{ b | tojson }}{{ c[0] }}{{ c[1] }}{% if d is none %}N{% endif %}{% endif %}" +
	"{% for m in messages %}<|im_start|>{{ m.role }}\n{{ m.content }}<|im_end|>\n{% endfor %}{% if add_generation_prompt %}<|im_start|>assistant\n{% endif %}"

// A tiny model of each family learns two answers. The command that export prints then gives the model the tokens of
// training, and its chat endpoint gives the answers.
func TestFamiliesInLlamaCpp(t *testing.T) {
	tier.From(t, tier.All)
	tier.Program(t, "llama-server", "conda-forge: llama.cpp")
	answers := [][2]string{{"Where do otters live?", "In a river."}, {"And 12 camels?", "Desert"}}
	for name, c := range servedCases() {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			run := func(line string) string {
				cmd := exec.CommandContext(t.Context(), program("lockstep"), strings.Fields(line)...)
				cmd.Dir, cmd.Stderr = dir, t.Output()
				out, err := cmd.Output()
				if err != nil {
					t.Fatalf("lockstep %s: %v\n%s", line, err, out)
				}
				return string(out)
			}
			c.write(t, dir, answers)
			run("train job.yaml --workers 1 --threads 1 --runs none --checkpoint-dir none")
			command := regexp.MustCompile("`(llama-server [^`]*)`").FindStringSubmatch(run("export tuned.safetensors --gguf tuned.gguf"))
			if command == nil {
				t.Fatal("export prints no command")
			}
			m, err := model.Open(filepath.Join(dir, "tuned.safetensors"), model.Options{Threads: 1})
			noError(t, err)
			defer m.Close()
			prompter, err := m.Job().Data.Options.(*dataset.Language).Prompter(m.Data())
			noError(t, err)
			server := startLlamaServer(t, dir, command[1])
			for _, pair := range answers {
				own, err := m.Generate(pair[0], 40, model.Choice{})
				noError(t, err)
				prompt, err := prompter.Conversation([]model.Message{{Role: "user", Content: pair[0]}})
				noError(t, err)
				got, tokens := server.chat(pair[0])
				if ids := server.prompt(pair[0]); !slices.Equal(ids, prompt) || tokens != len(prompt) {
					t.Errorf("llama-server reads %d tokens, %q; training had %d, %q", tokens, prompter.Tokenizer().Decode(ids, false), len(prompt), prompter.Tokenizer().Decode(prompt, false))
				}
				if strings.TrimSpace(got) != pair[1] || strings.TrimSpace(reasoning.Strip("", own)) != pair[1] {
					t.Errorf("llama-server answers %q, and lockstep %q; want %q", got, own, pair[1])
				}
			}
		})
	}
}

// write writes the base model, the data and the job.
func (c servedCase) write(t *testing.T, dir string, answers [][2]string) {
	noError(t, c.family.Write(filepath.Join(dir, "base")))
	var data strings.Builder
	for _, pair := range answers {
		switch thought := map[bool]string{true: "Easy."}[c.reasons]; {
		case c.formatted: // without the start token, as Unsloth writes them
			turn, end := "<start_of_turn>", "<end_of_turn>\n"
			if c.family.Type == "gemma4_text" {
				turn, end = "<|turn>", "<turn|>\n"
			}
			fmt.Fprintf(&data, `{"text": %q}`+"\n", turn+"user\n"+pair[0]+end+turn+"model\n"+pair[1]+end)
		case c.arguments != "":
			fmt.Fprintf(&data, `{"chat_template_kwargs": %s, "messages": [{"role": "user", "content": %q}, {"role": "assistant", "content": %q}]}`+"\n", c.arguments, pair[0], pair[1])
		case c.family.Chats():
			fmt.Fprintf(&data, `{"system": "Be brief.", "messages": [{"role": "user", "content": %q}, {"role": "assistant", "content": %q, "reasoning_content": %q}]}`+"\n", pair[0], pair[1], thought)
		default:
			fmt.Fprintf(&data, `{"prompt": %q, "completion": %q}`+"\n", pair[0], pair[1])
		}
	}
	hubtest.Write(t, dir, "chats.jsonl", data.String())
	hubtest.Write(t, dir, "job.yaml", "name: tuned\ndata: {format: language, train: chats.jsonl"+c.data+"}\nmodel: {pretrained: base, mode: full}\n"+
		"optimizer: {adamw: {lr: 0.003}}\nglobal_batch: 2\nsteps: 150\n")
}
