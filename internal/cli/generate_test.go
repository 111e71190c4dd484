package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/model"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

const proverbJob = `name: proverb
data: {format: text, train: proverb.txt, length: 8}
model: [{embedding: 8}, {gru: 24}, {dense: {units: 20}}]
loss: cross_entropy
optimizer: {adam: {lr: 0.03}}
epochs: 1
global_batch: 4
lanes: 2
`

const proverb = "many hands make light work. "

// learned writes a job on a text that repeats a proverb, and a model that has learned it. It
// then removes the text.
func learned(t *testing.T) (job, path string) {
	t.Helper()
	dir := t.TempDir()
	job = filepath.Join(dir, "job.yaml")
	write(t, job, proverbJob)
	write(t, filepath.Join(dir, "proverb.txt"), strings.Repeat(proverb, 50))
	c, err := jobfile.Check(t.Context(), &jobfile.File{Path: job})
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(dir, "m.safetensors")
	if err := outfile.Replace(path, func(w io.Writer) error { return trained(t, c, 12).WriteSafetensors(w) }); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(dir, "proverb.txt")); err != nil {
		t.Fatal(err)
	}
	return job, path
}

// trained returns the model of a job after a number of epochs.
func trained(t *testing.T, c *jobfile.Checked, epochs int) *model.Model {
	t.Helper()
	engine, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	lanes := make([]int, c.Spec.Lanes)
	for i := range lanes {
		lanes[i] = i
	}
	j, err := c.Job.WithWeights()
	if err != nil {
		t.Fatal(err)
	}
	trainer, err := nn.NewTrainer(engine, j.Plan, c.Spec.GlobalBatch, len(lanes))
	if err != nil {
		t.Fatal(err)
	}
	trainer.Init()
	set, err := dataset.Open(t.Context(), c.Spec.Data, c.Root, c.Train, "")
	if err != nil {
		t.Fatal(err)
	}
	defer set.Close()
	dealer, err := shard.NewSampler(c.Train, c.Spec.Seed, len(lanes), c.Spec.GlobalBatch)
	if err != nil {
		t.Fatal(err)
	}
	loader := set.Loader(t.Context(), dealer, lanes, 0, 0, 1)
	defer loader.Close()
	for range epochs * dealer.StepsPerEpoch() {
		b, err := loader.Next(t.Context())
		if err == nil {
			err = train(trainer, b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m, err := model.New(model.Parts{Job: c.Spec, Data: c.Train, Weights: trainer.ParamTensors()}, model.Options{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close() })
	return m
}

// train trains one step.
func train(t *nn.Trainer, b *nn.Batch) error {
	for {
		if err := t.Gradient(b, nil); err != nil {
			return err
		}
		if o, err := t.Commit(); err != nil || !o.Repeat {
			return err
		}
	}
}

// A model continues a prompt like its training text, without needing the text, and equally on
// every instruction set.
func TestGenerate(t *testing.T) {
	job, path := learned(t)
	generate := func(args ...string) string {
		out, err := typed(t, append([]string{"generate", path, "--job", job}, args...)...)
		if err != nil {
			t.Fatal(args, err)
		}
		return out
	}
	likely := generate("--prompt", "many hands ", "--length", "45", "--temperature", "0")
	if want := proverb + proverb + "\n"; likely != want {
		t.Errorf("the likeliest text is %q, want %q", likely, want)
	}
	if got := generate("--prompt", "many hands ", "--length", "45", "--top-k", "1", "--seed", "8"); got != likely {
		t.Errorf("with --top-k 1: %q, want the likeliest text", got)
	}
	first := ""
	for _, isa := range tensor.ISAs() {
		t.Setenv("LOCKSTEP_ISA", isa)
		if got := generate("--temperature", "2", "--threads", "2"); first != "" && got != first || len(got) != 501 {
			t.Errorf("%s: %q, before %q", isa, got, first)
		} else {
			first = got
		}
	}
	if got := generate("--temperature", "2", "--seed", "1"); got == first {
		t.Error("another seed gives the same text")
	}
	if got := generate("--prompt", "many", "--temperature", "0", "--stop", "work", "--stop", "e li"); got != "many hands mak\n" {
		t.Errorf("with stop strings: %q", got)
	}
	if got := generate("--temperature", "2", "--repetition-penalty", "3"); got == first {
		t.Error("the repetition penalty changes nothing")
	}
	var object struct {
		Job, Prompt, Text string
		Tokens            int
		Weights           string `json:"weights_sha256"`
	}
	if err := json.Unmarshal([]byte(generate("--prompt", "many", "--json", "--length", "7", "--temperature", "0")), &object); err != nil {
		t.Fatal(err)
	}
	if object.Job != "proverb" || object.Prompt != "many" || object.Text != " hands " || object.Tokens != 7 || len(object.Weights) != 64 {
		t.Errorf("as JSON %+v", object)
	}
}

// The file of another program does not contain the vocabulary, so the data is needed.
func TestGenerateFromForeignWeights(t *testing.T) {
	job, path := learned(t)
	args := []string{"generate", path, "--job", job, "--prompt", "many", "--length", "20"}
	want, err := typed(t, args...)
	if err != nil {
		t.Fatal(err)
	}
	args[1] = silent(t, path)
	if _, err := typed(t, args...); err == nil || !strings.Contains(err.Error(), "proverb.txt") {
		t.Errorf("without the data: %v", err)
	}
	write(t, filepath.Join(filepath.Dir(job), "proverb.txt"), strings.Repeat(proverb, 50))
	if got, err := typed(t, args...); err != nil || got != want {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}

// A prompt may come from standard input. An input that never ends can be interrupted.
func TestGenerateFromInput(t *testing.T) {
	job, path := learned(t)
	run := func(ctx context.Context, in io.Reader) (string, error) {
		root := Program{}.root()
		var out bytes.Buffer
		root.SetIn(in)
		root.SetOut(&out)
		err := execute(ctx, root, []string{"generate", path, "--job", job, "--prompt", "-", "--length", "8", "--temperature", "0"})
		return out.String(), err
	}
	if out, err := run(t.Context(), strings.NewReader("many hands make")); err != nil || out != "many hands make light w\n" {
		t.Errorf("%q, %v", out, err)
	}
	if out, err := run(t.Context(), strings.NewReader("\ufeffmany hands make")); err != nil || out != "many hands make light w\n" {
		t.Errorf("after a byte order mark: %q, %v", out, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	in, w := io.Pipe()
	defer w.Close()
	if _, err := run(ctx, in); !errors.Is(err, context.Canceled) {
		t.Errorf("endless input: %v", err)
	}
	if _, err := run(ctx, strings.NewReader("many")); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
	if _, err := run(t.Context(), strings.NewReader(strings.Repeat("a", 16<<20+1))); err == nil || !strings.Contains(err.Error(), "longer than") {
		t.Errorf("a prompt that is too long: %v", err)
	}
}

func TestGenerateRefuses(t *testing.T) {
	job, path := learned(t)
	_, prices, priced := untrained(t)
	looking := filepath.Join(filepath.Dir(job), "looking.yaml")
	write(t, looking, strings.Replace(proverbJob, "{gru: 24}", "{attention: 2}", 1))
	other := filepath.Join(t.TempDir(), "job.yaml")
	write(t, other, strings.Replace(proverbJob, "{gru: 24}", "{attention: 2}", 1))
	write(t, filepath.Join(filepath.Dir(other), "proverb.txt"), proverb)
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{silent(t, path)}, "--job is missing"},
		{[]string{"--job", job}, "accepts 1 arg"},
		{[]string{path, "--job", job, "--prompt", "many hände"}, `no character "ä"`},
		{[]string{path, "--job", job, "--length", "0"}, "--length 0"},
		{[]string{path, "--job", job, "--temperature", "-1"}, "--temperature -1"},
		{[]string{path, "--job", job, "--temperature", "NaN"}, "--temperature NaN"},
		{[]string{path, "--job", job, "--top-k", "-1"}, "--top-k -1"},
		{[]string{path, "--job", job, "--threads", "-1"}, "threads is -1"},
		{[]string{path, "--job", job, "--set", "data.length=9"}, "(?s)not trained on.*job file.*data.*--set"},
		{[]string{path, "--job", job, "--set", "model[1].gru=9"}, "does not fit"},
		{[]string{path, "--job", looking}, "does not fit"},
		{[]string{begin(t, other), "--job", other}, "causal: true"},
		{[]string{priced, "--job", prices}, "format csv, not text"},
	} {
		out, err := typed(t, append([]string{"generate"}, c.args...)...)
		if !usererr.IsUsage(err) || !regexp.MustCompile(c.want).MatchString(err.Error()) || out != "" {
			t.Errorf("%v: error %v, want %q; printed %q", c.args, err, c.want, out)
		}
	}
}
