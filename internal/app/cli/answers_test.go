package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// checkAnswersOfFiles continues TestInstructionTuning.
func checkAnswersOfFiles(t *testing.T) {
	write(t, "new.jsonl", `{"prompt": "b", "id": 7}`+"\n{\n"+conversation("a", "other"))
	out, err := typed(t, "predict", "tuned.safetensors", "--records", "new.jsonl", "--keep", "id", "--format", "csv")
	for _, want := range []string{"0,7,no way,stop,\n", "is not valid JSON", "2,,yes,stop,\n"} {
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("predict lacks %q: %s, %v", want, out, err)
		}
	}
	if out, err := typed(t, "predict", "tuned.safetensors", "--records", "new.jsonl", "--limit", "1"); err != nil || strings.Count(out, "\n") != 1 {
		t.Errorf("predict --limit 1: %s, %v", out, err)
	}
	write(t, "test.jsonl", conversation("a", "yes")+conversation("b", "no"))
	got := typedJSON[struct{ Answers model.Answers }](t, "eval", "tuned.safetensors", "--records", "test.jsonl").Answers
	if got.Answers != 2 || got.Scores[0].Name != "exact_match" || got.Scores[0].Model != 1 || got.Scores[0].Start != nil {
		t.Errorf("eval: %+v", got)
	}
}

// Prompts of all lengths, more than are written at once, get the answers of one by one.
func TestPredictAnswersAsGenerate(t *testing.T) {
	for _, family := range []string{"gpt2", "qwen2", "gemma3"} {
		t.Run(family, func(t *testing.T) {
			tinyLanguageModel(t, family)
			var file strings.Builder
			var prompts []string
			for i := range 70 {
				prompts = append(prompts, strings.Repeat("the quick brown fox ", 4)[i%7:][:1+i*13%64])
				fmt.Fprintf(&file, "{\"prompt\": %q}\n", prompts[i])
			}
			write(t, "new.jsonl", file.String())
			m, err := model.OpenPretrained(t.Context(), prepare.Use{Model: "base"}, model.Options{MaxTokens: 12, Threads: 1})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			n := 0
			for got, err := range m.PredictFile(t.Context(), "new.jsonl") {
				if want, failed := m.Generate(prompts[n], 12, model.Choice{}); got.Text != want || err != nil || failed != nil {
					t.Fatalf("prompt %d: %q, %v in a batch; %q, %v alone", n, got.Text, err, want, failed)
				}
				n++
			}
			if n != len(prompts) {
				t.Errorf("%d answers", n)
			}
		})
	}
}
