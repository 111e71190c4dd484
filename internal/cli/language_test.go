package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/model"
)

// tinyLanguageModel makes a new working directory with the folder "base": a random model of a
// family, with a token per letter and a chat template. Its end token is its padding token too.
func tinyLanguageModel(t *testing.T, family string) {
	t.Helper()
	dir := t.TempDir()
	for _, from := range []string{"models/pretrained/testdata/" + family, "data/dataset/testdata/letters"} {
		if err := os.CopyFS(filepath.Join(dir, "base"), os.DirFS("../"+from)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
}

func typedJSON[T any](t *testing.T, args ...string) (result T) {
	t.Helper()
	out, err := typed(t, append(args, "--json")...)
	if err == nil {
		err = json.Unmarshal([]byte(out[max(strings.LastIndex(out, "\n{"), 0):]), &result)
	}
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return result
}

func conversation(prompt, answer string) string {
	return fmt.Sprintf(`{"messages": [{"role": "system", "content": "say"}, {"role": "user", "content": %q}, {"role": "assistant", "content": %q}]}`+"\n", prompt, answer)
}

// A model file answers in the template and with the system message of its training, and stops.
func TestInstructionTuning(t *testing.T) {
	tier.From(t, tier.CI)
	tinyLanguageModel(t, "qwen2")
	answers := map[string]string{"a": "yes", "b": "no way"}
	write(t, "train.jsonl", conversation("a", answers["a"])+conversation("b", answers["b"]))
	write(t, "job.yaml", "name: tuned\ndata: train.jsonl\nmodel: {pretrained: base, mode: full}\noptimizer: {adamw: {lr: 0.02}}\nepochs: 100\n")
	greedy := func(path string, flags ...string) generateJSON {
		return typedJSON[generateJSON](t, append([]string{"generate", path, "--temperature", "0", "--length", "9"}, flags...)...)
	}
	perplexity := func(path string) float64 {
		return typedJSON[evalJSON](t, "eval", path, "--records", "train.jsonl").Metrics["perplexity"]
	}
	before := perplexity("base")
	if got := greedy("base", "-p", "a"); got.Text == answers["a"] {
		t.Fatalf("the random model knows the answer: %+v", got)
	}
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: "job.yaml"})
	if err == nil {
		err = outfile.Replace("tuned.safetensors", func(w io.Writer) error { return trained(t, c, 100).WriteSafetensors(w) })
	}
	if err = errors.Join(err, os.RemoveAll("base")); err != nil {
		t.Fatal(err)
	}
	if after := perplexity("tuned.safetensors"); before < 10 || after > 1.1 {
		t.Errorf("the perplexity goes from %v to %v", before, after)
	}
	for prompt, answer := range answers {
		if got := greedy("tuned.safetensors", "-p", prompt); got.Text != answer || got.FinishReason != "stop" || got.Tokens != len(answer)+1 {
			t.Errorf("%s: %+v", prompt, got)
		}
	}
	if got := greedy("tuned.safetensors", "-p", "b", "--length", "2"); got.Text != "no" || got.FinishReason != "length" {
		t.Errorf("at the limit: %+v", got)
	}
	if out, err := typed(t, "generate", "tuned.safetensors", "-p", "a", "--temperature", "0"); out != "yes\n" {
		t.Errorf("prints %q, %v", out, err)
	}
	// Sampling at a high temperature shows any difference between two prompts.
	sample := func(flags ...string) string {
		return greedy("tuned.safetensors", append(flags, "--temperature", "3", "--seed", "1")...).Text
	}
	if chat, raw, other := sample("-p", "a"), sample("--raw", "-p", "^#say$\n?a$\n!"), sample("--raw", "-p", "a"); chat != raw || chat == other {
		t.Errorf("%q through the template, %q with the template written out, %q without it", chat, raw, other)
	}
	checkAnswersOfFiles(t)
	checkConcurrentAnswers(t, "tuned.safetensors", answers)
}

func checkConcurrentAnswers(t *testing.T, path string, answers map[string]string) {
	m, err := model.Open(path, model.Options{Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var all sync.WaitGroup
	for _, prompt := range []string{"a", "b", "a", "b"} {
		all.Go(func() {
			if got, err := m.Generate(prompt, 20, model.Choice{}); got != answers[prompt] {
				t.Errorf("%s: %q, %v", prompt, got, err)
			}
		})
	}
	all.Wait()
}

func TestGenerateWithinTheContext(t *testing.T) {
	tinyLanguageModel(t, "gpt2") // 80 learned positions
	got := typedJSON[generateJSON](t, "generate", "base", "--raw", "--temperature", "0", "-p", strings.Repeat("a", 77))
	if got.Tokens != 3 || got.FinishReason != "length" {
		t.Errorf("%+v", got)
	}
	for flags, want := range map[string]string{
		"-p " + strings.Repeat("a", 80):            "reads at most 80",
		"--length 5":                               "--prompt is missing",
		"-p a --top-p 0":                           "--top-p 0",
		"-p a --system b --raw":                    "use one of them",
		"-p a --system b --set data.template=none": "has no chat template",
	} {
		if _, err := typed(t, append([]string{"generate", "base"}, strings.Fields(flags)...)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", flags, err)
		}
	}
}

func TestLanguageJobMistakes(t *testing.T) {
	tinyLanguageModel(t, "llama")
	write(t, "train.jsonl", conversation("a", "b"))
	write(t, "job.yaml", "name: tuned\ndata: train.jsonl\nmodel: base\n")
	for set, want := range map[string]string{
		"model.mode=frozen":                  "nothing would be trained",
		"model.output=head":                  "`--set model.output=tokens`",
		"data={train: t.csv, missing: last}": `"format" is missing`,
		"data.length=75":                     "at most 74 tokens",
		"data.template=none":                 "line 1: .*system message.*turns.*chat template",
	} {
		if _, err := typed(t, "validate", "job.yaml", "--set", set); err == nil || !regexp.MustCompile(want).MatchString(err.Error()) {
			t.Errorf("%s: %v", set, err)
		}
	}
}

// With answers of 2 and 30 tokens on two workers, the mean of the workers' means is another number.
func TestLossIsAMeanPerToken(t *testing.T) {
	tier.From(t, tier.CI)
	tinyLanguageModel(t, "llama")
	short, long := conversation("a", "b"), conversation("c", strings.Repeat("d", 29))
	var losses []float64
	for _, record := range []string{short, long} {
		write(t, "train.jsonl", record)
		losses = append(losses, typedJSON[evalJSON](t, "eval", "base", "--records", "train.jsonl").Loss)
	}
	want := (2*losses[0] + 30*losses[1]) / 32
	if math.Abs(want-(losses[0]+losses[1])/2) < 1e-2 {
		t.Fatalf("the losses %v do not tell the two means apart", losses)
	}
	write(t, "train.jsonl", short+long)
	write(t, "job.yaml", "name: tuned\ndata: train.jsonl\nmodel: base\nsteps: 1\noptimizer: {sgd: {lr: 0.1}}\nschedule: constant\n")
	type result struct {
		TrainLoss float64 `json:"train_loss"`
		Weights   string  `json:"weights_sha256"`
	}
	one, two := typedJSON[result](t, "train", "job.yaml", "--workers", "1"), typedJSON[result](t, "train", "job.yaml", "--workers", "2", "--out", "two.safetensors")
	if one != two || one.Weights == "" || math.Abs(one.TrainLoss-want) > 1e-5 {
		t.Errorf("one worker %+v, two %+v, want the loss %v", one, two, want)
	}
}

func TestDataShowsARecordWithItsLoss(t *testing.T) {
	tinyLanguageModel(t, "qwen2")
	write(t, "train.json", `[{"instruction": "a", "output": "yes"}, {"instruction": "b", "output": "no"}]`)
	write(t, "job.yaml", `name: tuned
model: {pretrained: base}
data:
  train: train.json
  format: language
  template: "{% for m in messages %}{{ m.content }}$\n\n{{ '' if enable_thinking or m.role != 'user' else '#' }}{% endfor %}"
  template_arguments: {enable_thinking: false}
`)
	const want = "9 tokens, with a loss on the 4 in ⟦ ⟧\n  | a$\n  | \n  | #⟦yes$⟧\n"
	if out, err := typed(t, "data", "job.yaml"); err != nil || !strings.Contains(out, want) {
		t.Errorf("%v\n%s", err, out)
	}
	got := typedJSON[struct{ Sample []dataset.Piece }](t, "data", "job.yaml").Sample
	if len(got) != 2 || got[1] != (dataset.Piece{Text: "yes$", Tokens: 4, Loss: true}) {
		t.Errorf("the sample is %+v", got)
	}
}
