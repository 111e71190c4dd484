package cli

import (
	"archive/zip"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// checkAnswersOfFiles continues TestInstructionTuning.
func checkAnswersOfFiles(t *testing.T) {
	write(t, "new.jsonl", `{"prompt": "b", "id": 7}`+"\n{\n"+conversation("a", "other"))
	out, err := typed(t, "predict", "tuned.safetensors", "--records", "new.jsonl", "--keep", "id", "--format", "csv")
	if err == nil || !strings.Contains(err.Error(), "1 of 3 records") {
		t.Errorf("predict must fail because of the broken record: %v", err)
	}
	for _, want := range []string{"0,7,no way,stop,\n", "is not valid JSON", "2,,yes,stop,\n"} {
		if !strings.Contains(out, want) {
			t.Errorf("predict lacks %q: %s", want, out)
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
	checkScoredRecords(t)
	write(t, "named.csv", "the: question,1\na,yes\nb,no\n")
	columns := []string{"--records", "named.csv", "--prompt-column", "the: question", "--answer-column", "1", "--set", "name=other"}
	if got := typedJSON[struct{ Answers model.Answers }](t, append([]string{"eval", "tuned.safetensors"}, columns...)...).Answers; got.Answers != 2 || got.Scores[0].Model != 1 {
		t.Errorf("eval with other columns: %+v", got)
	}
	if out, err := typed(t, append([]string{"predict", "tuned.safetensors"}, columns[:4]...)...); err != nil || !strings.Contains(out, "line 3  `no way`") {
		t.Errorf("predict with another column: %s, %v", out, err)
	}
}

// checkScoredRecords expects a model that has the system message of conversation, and answers a with yes.
func checkScoredRecords(t *testing.T) {
	type result struct {
		Loss    float64
		Answers model.Answers
	}
	write(t, "test.csv", "prompt,completion\na,yes\nb,no\n")
	table, chats := typedJSON[result](t, "eval", "tuned.safetensors", "--records", "test.csv"), typedJSON[result](t, "eval", "tuned.safetensors", "--records", "test.jsonl")
	if !reflect.DeepEqual(table, chats) {
		t.Errorf("a table without the system message gives %+v, and the conversations %+v", table, chats)
	}
	write(t, "sorted.jsonl", strings.Repeat(conversation("a", "yes"), 60)+strings.Repeat(conversation("a", "no"), 120))
	args := []string{"eval", "tuned.safetensors", "--records", "sorted.jsonl", "--answers", "60"}
	if got := typedJSON[result](t, args...).Answers; got.Answers != 60 || got.Sampled != 60 || got.Records != 180 || got.Scores[0].Model < 10 || got.Scores[0].Model > 30 {
		t.Errorf("a third of all records can be right: %+v", got)
	}
	if out, err := typed(t, args...); err != nil || !strings.Contains(out, "a random sample of 60 of the 180 records") {
		t.Errorf("%v\n%s", err, out)
	}
}

// Prompts of all lengths, more than are written at once, get the answers of one by one.
func TestPredictAnswersAsGenerate(t *testing.T) {
	for _, family := range tier.Sample(t, tier.CI, 3, []string{"gpt2", "qwen2", "gemma3"}) {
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

func TestMistakesWithGGUF(t *testing.T) {
	tinyLanguageModel(t, "qwen2")
	write(t, "tuned.safetensors", "a model")
	write(t, "tuned.gguf", "GGUF\x03\x00\x00\x00 and more")
	write(t, "qa.csv", "prompt,completion\na,yes\n")
	for line, want := range map[string]string{
		"export tuned.safetensors --gguf ./tuned.safetensors": "the output would replace",
		"export tuned.safetensors --onnx tuned.safetensors":   "the output would replace",
		"generate tuned.gguf --prompt a":                      "does not read",
		"validate qa.csv --model tuned.gguf":                  "does not read",
	} {
		if _, err := typed(t, strings.Fields(line)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

// enterModelsOf makes a new working directory with the stored models of a release.
func enterModelsOf(t *testing.T, commit string) {
	t.Helper()
	archive, err := zip.OpenReader("../testing/e2e/testdata/released/models/" + commit + ".zip")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := errors.Join(os.CopyFS(dir, archive), archive.Close()); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
}

// Release 0.4 printed the same logits, but divided those of a batch evenly among its records.
func TestALanguageModelPredictsTheRecordsOfItsJob(t *testing.T) {
	enterModelsOf(t, "3f1003a")
	out, err := typed(t, "predict", "chat.safetensors", "--job", "chat.yaml", "--json")
	if err != nil {
		t.Fatal(err)
	}
	const vocabulary = 40
	var all []float64
	for i, line := range slices.Collect(strings.Lines(out)) {
		var got struct {
			Record int
			Values []float64
		}
		if err := json.Unmarshal([]byte(line), &got); err != nil || got.Record != i || len(got.Values) == 0 || len(got.Values)%vocabulary != 0 {
			t.Fatalf("line %d has record %d with %d values: %v", i, got.Record, len(got.Values), err)
		}
		all = append(all, got.Values...)
	}
	if len(all) != 1400 || all[0] != 0.31167587637901306 || all[350] != 0.6339787244796753 || all[1399] != 0.6914729475975037 {
		t.Errorf("%d logits, which are not those of release 0.4", len(all))
	}
	if _, err := typed(t, "predict", "chat.safetensors", "--job", "chat.yaml"); err == nil || !strings.Contains(err.Error(), "lockstep generate") {
		t.Errorf("as text: %v", err)
	}
}
