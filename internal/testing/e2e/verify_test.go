package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// labelled returns a table of two classes. The label of the row flipped is wrong.
func labelled(from, to, flipped int) []byte {
	table := []byte("a,b,label\n")
	for i := from; i < to; i++ {
		a, b := i*7%101, i*13%89
		table = fmt.Appendf(table, "%d,%d,%v\n", a, b, a > b != (i == flipped))
	}
	return table
}

const verifiedJob = `name: labels
data: {format: csv, train: train.csv, test: test.csv, target: label, columns: {label: category}}
model: [{dense: 8}, relu, {dense: {name: head}}]
loss: cross_entropy
optimizer: adam
global_batch: 64
lanes: 3
steps: 20
`

// TestVerify verifies a model of three workers with mixed instruction sets on one worker with
// the portable one, after its files were renamed, and then changes a label and a weight.
func TestVerify(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	from, dir := t.TempDir(), t.TempDir()
	write := func(path string, content []byte) { noError(t, os.WriteFile(path, content, 0o644)) }
	write(filepath.Join(from, "job.yaml"), []byte(verifiedJob))
	write(filepath.Join(from, "train.csv"), labelled(0, 6000, -1))
	write(filepath.Join(from, "test.csv"), labelled(6000, 6100, -1))
	noError(t, os.Mkdir(filepath.Join(dir, "old"), 0o755))
	write(filepath.Join(dir, "old", "z.csv"), labelled(0, 6000, -1))
	write(filepath.Join(dir, "b.csv"), labelled(6000, 6100, -1))
	write(filepath.Join(dir, "notes.txt"), []byte("not a table"))

	c, path := newMixedCluster(t), filepath.Join(dir, "model.safetensors")
	j := c.finish(c.submit(filepath.Join(from, "job.yaml"), "workers.min=3"))
	if out, err := c.lockstep("download", j.GetId(), "--out", path); err != nil {
		t.Fatal(err, out)
	}
	verify := func(code int, want string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(c.context(), program("lockstep"), append([]string{"verify", path, "--data-root", dir, "--workers", "1"}, args...)...)
		cmd.Env = append(os.Environ(), "LOCKSTEP_ISA=portable")
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
			t.Errorf("verify %v: exit code %d, want %d and %q in:\n%s", args, got, code, want, out)
		}
	}
	verify(0, "weights sha256:"+j.GetWeightsSha256())
	verify(0, `"verified":true`, "--json", "-c", c.addresses[0])
	verify(0, "its weights were not checked", "--data-only")
	verify(1, "data.train has 100 records, expected 6000", "--set", "data.train=b.csv")
	verify(2, "expected FIELD=PATH", "--set", "epochs=3")

	write(filepath.Join(dir, "old", "z.csv"), labelled(0, 6000, 5999))
	verify(1, "data.train differs in 1 of its 5 shards, first among records 4801 to 6000")
	write(filepath.Join(dir, "old", "z.csv"), labelled(0, 6000, -1))

	tensors, metadata, _, err := checkpoint.LoadModel(path)
	noError(t, err)
	for _, tensor := range tensors {
		if tensor.Name == "head.weight" {
			tensor.F32[5] += 1e-3
		}
	}
	_, err = checkpoint.SaveModel(path, tensors, metadata)
	noError(t, err)
	verify(1, "tensor head.weight: 1 of 16 values changed; value 5 is")

	file, err := os.ReadFile(path)
	noError(t, err)
	write(path, bytes.Replace(file, []byte("lockstep.provenance"), []byte("lockstep.provenancf"), 1))
	verify(2, "does not record how it was trained")
}

// TestVerifyFromLocalWeights checks the base model of a job by its recorded checksum.
func TestVerifyFromLocalWeights(t *testing.T) {
	tier.From(t, tier.All)
	c, dir := newCluster(t, 1, 1), t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	for name, content := range map[string][]byte{"job.yaml": []byte(verifiedJob), "train.csv": labelled(0, 200, -1), "test.csv": labelled(200, 300, -1), "other.csv": labelled(300, 450, -1)} {
		noError(t, os.WriteFile(in(name), content, 0o644))
	}
	for _, step := range []struct {
		args []string
		want string
	}{
		{[]string{"submit", in("job.yaml"), "--out", in("base.safetensors")}, "succeeded"},
		{[]string{"submit", in("job.yaml"), "--out", in("tuned.safetensors"), "--set", "start={weights: base.safetensors}"}, "succeeded"},
		{[]string{"verify", in("tuned.safetensors"), "--data-root", dir}, "that model with --base"},
		{[]string{"verify", in("tuned.safetensors"), "--data-root", dir, "--base", in("tuned.safetensors")}, "; --base must name the model that the job started from"},
		{[]string{"submit", in("job.yaml"), "--out", in("other.safetensors"), "--set", "data.train=other.csv"}, "succeeded"},
		{[]string{"verify", in("tuned.safetensors"), "--data-root", dir, "--base", in("other.safetensors")}, "; --base must name the model that the job started from"},
		{[]string{"verify", in("tuned.safetensors"), "--data-root", dir, "--base", in("base.safetensors")}, "verified: "},
		{[]string{"verify", in("tuned.safetensors"), "--data-root", dir, "--base", in("base.safetensors"), "--data-only"}, "start.weights: " + in("base.safetensors")},
	} {
		if out, _ := c.lockstep(step.args...); !strings.Contains(out, step.want) {
			t.Fatalf("lockstep %v: want %q in:\n%s", step.args, step.want, out)
		}
	}

	noError(t, os.WriteFile(in("train.csv"), append(labelled(0, 200, -1), strings.Repeat("1,1,maybe\n", 5)...), 0o644))
	out, _ := c.lockstep("verify", in("tuned.safetensors"), "--data-root", dir, "--base", in("base.safetensors"))
	if !strings.Contains(out, "data.train has 205 records, expected 200") {
		t.Errorf("a new class with the right base gives:\n%s", out)
	}
}
