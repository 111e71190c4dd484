package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// A program in a separate module recognizes a digit with the model of the demo. The model has
// the hash that the example's page states for all processors.
func TestProgramElsewhereReadsADigit(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	model := filepath.Join(t.TempDir(), "digits.safetensors")
	lockstep(t, "demo", "--out", model)
	if hash := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model)))); !strings.Contains(readFile(t, "../../../examples/digits/README.md"), hash) {
		t.Errorf("the demo's weights are %s, not those in examples/digits/README.md", hash)
	}

	repository, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	module := t.TempDir()
	version := regexp.MustCompile(`(?m)^go \S+`).FindString(readFile(t, filepath.Join(repository, "go.mod")))
	for name, text := range map[string]string{
		"go.mod":  "module elsewhere\n" + version,
		"go.work": fmt.Sprintf("%s\nuse .\nuse %q\n", version, repository), // shares the build cache, unlike a replace directive
		"main.go": readFile(t, filepath.Join(repository, "examples", "predict-digit", "main.go")),
	} {
		if err := os.WriteFile(filepath.Join(module, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "run", ".", model)
	cmd.Dir = module
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if len(regexp.MustCompile(`(?m)^\d +\d+\.\d %$`).FindAll(out, -1)) != 10 || !regexp.MustCompile(`(?m)^9 +[5-9]\d\.\d %$`).Match(out) {
		t.Errorf("the digit is a 9:\n%s", out)
	}
}

// A program that trains in its own process writes the same file as a cluster.
func TestProgramTrainsTheSameModel(t *testing.T) {
	tier.From(t, tier.All)
	model := filepath.Join(t.TempDir(), "model.safetensors")
	out, err := exec.CommandContext(t.Context(), "go", "run", "../../../examples/train-in-go", jobFile, model).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if got, want := fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, model)))), train(t, nil, "--workers", "2").WeightsSHA256; got != want {
		t.Errorf("%s, on two workers %s\n%s", got, want, out)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
