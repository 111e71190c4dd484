package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// If the disk is full when the model is written, the model is kept elsewhere, and the
// message says where.
func TestTrainOntoAFullDisk(t *testing.T) {
	tier.From(t, tier.CI)
	const full = "/dev/full" // every write to it fails with ENOSPC
	if _, err := os.Stat(full); err != nil {
		t.Skip(err)
	}
	want := train(t, nil, "--set", "steps=10").WeightsSHA256
	for _, runs := range []string{t.TempDir(), "none"} {
		cmd := exec.CommandContext(t.Context(), program("lockstep"), "train", jobFile, "--set", "steps=10", "--out", full, "--runs", runs)
		cmd.Env = append(os.Environ(), "TMPDIR="+t.TempDir())
		out, err := cmd.CombinedOutput()
		named := regexp.MustCompile(syscall.ENOSPC.Error() + `\n  the model is still in (\S+); copy it`).FindSubmatch(out)
		if err == nil || named == nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		weights, err := os.ReadFile(string(named[1]))
		if sum := sha256.Sum256(weights); err != nil || hex.EncodeToString(sum[:]) != want {
			t.Errorf("the kept model has sha256 %x, want %s; %v", sum, want, err)
		}
	}
}

func TestRunKeepsItsModel(t *testing.T) {
	tier.From(t, tier.CI)
	runs, out := t.TempDir(), filepath.Join(t.TempDir(), "model.safetensors")
	run := func(name, steps string) string {
		lockstep(t, "train", jobFile, "--workers", "1", "--set", "name="+name, "--set", "steps="+steps, "--runs", runs, "--out", out)
		return readFile(t, out)
	}
	first, second := run("first", "1"), run("second", "2")
	kept := glob(t, filepath.Join(runs, "first-*", "model.safetensors"))[0]
	if shown := lockstep(t, "runs", "show", "first", "--runs", runs); readFile(t, kept) != first || !strings.Contains(shown, kept+"\n") {
		t.Errorf("the first run does not have its model in %s:\n%s", kept, shown)
	}
	if err := os.WriteFile(kept, []byte(second), 0o600); err != nil {
		t.Fatal(err)
	}
	if shown := lockstep(t, "runs", "show", "first", "--runs", runs); !strings.Contains(shown, "overwritten") {
		t.Errorf("another model is shown as the run's own:\n%s", shown)
	}
}
