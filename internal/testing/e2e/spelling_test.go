package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// TestSpellingAndHashes swaps two flags of a new job, and of a complete one without and with the field version.
func TestSpellingAndHashes(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	dir := t.TempDir()
	for name, content := range map[string][]byte{"job.yaml": []byte(verifiedJob), "train.csv": labelled(0, 200, -1), "test.csv": labelled(200, 250, -1)} {
		noError(t, os.WriteFile(filepath.Join(dir, name), content, 0o644))
	}
	expect := func(command string, code int, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program("lockstep"), strings.Fields(command)...)
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput()
		if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(string(out), want) {
			t.Fatalf("%s: exit code %d, want %d and %q in:\n%s", command, got, code, want, out)
		}
	}
	const (
		train   = "train --workers 1 --checkpoint-dir none "
		compare = "verify a.safetensors b.safetensors"
	)

	for _, c := range []struct{ job, runs, want string }{
		{"job.yaml --set resolved=true", "none", "differ only in order"},
		{"job.yaml", "none", "the files are identical"},
		{"train.csv --target label", "runs", "the files are identical"},
	} {
		expect(train+c.job+" --set epochs=1 --set seed=3 --out a.safetensors --runs "+c.runs, 0, "")
		expect(train+c.job+" --set seed=3.0 --set epochs=1 --out b.safetensors --runs none", 0, "")
		expect(compare, 0, c.want)
	}
	expect("verify a.safetensors --workers 1", 0, "the same file")

	kept, err := filepath.Glob(filepath.Join(dir, "runs", "*", "job.yaml"))
	if len(kept) != 1 {
		t.Fatal(kept, err)
	}
	noError(t, os.Link(kept[0], filepath.Join(dir, "kept.yaml")))
	expect(train+"kept.yaml --set shuffle=global --out b.safetensors --runs none", 0, "")
	expect(compare+" --json", 0, `"identical":true`)
	expect(train+"kept.yaml --set seed=0 --out b.safetensors --runs none", 0, "")
	expect(compare, 1, "seed: 3 and (not set)")
}
