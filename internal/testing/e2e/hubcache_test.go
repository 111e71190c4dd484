package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// lockstep shares its cache of models with huggingface_hub, which changes the layout from time to time.
// Only the real library can show that lockstep still reads what it writes.
func TestHubCacheFilledByPythonTrains(t *testing.T) {
	tier.From(t, tier.All)
	python := os.Getenv("LOCKSTEP_HUB_PYTHON")
	if python == "" {
		tier.Missing(t, "needs a Python with huggingface_hub and hf_xet in LOCKSTEP_HUB_PYTHON")
	}

	job := fineTuningJob(t)
	want := trainFile(t, job, nil, "--workers", "1").WeightsSHA256

	hubtest.NewCache(t)
	fill := exec.CommandContext(t.Context(), python, "testdata/fill_hub_cache.py", hubtest.Folder(t, "bert"), "tiny/bert")
	fill.Env = append(os.Environ(), "HF_HOME="+t.TempDir()) // Xet keeps its logs there
	out, err := fill.CombinedOutput()
	t.Logf("%s", out)
	noError(t, err)

	t.Setenv("HF_HUB_OFFLINE", "1")
	if got := trainFile(t, job, nil, "--workers", "1").WeightsSHA256; got != want {
		t.Errorf("the hash is %s from Python's cache, but %s from lockstep's own download", got, want)
	}

	weights, err := filepath.EvalSymlinks(filepath.Join(os.Getenv("HF_HUB_CACHE"), "models--tiny--bert/snapshots", hubtest.Commit, "model.safetensors"))
	noError(t, err)
	if strings.Contains(weights, "models--tiny--bert") {
		t.Errorf("the weights are in %s, so this test does not cover the shared store", weights)
	}

	damaged := []byte(readFile(t, weights))
	damaged[len(damaged)-4] ^= 1
	noError(t, os.Remove(weights)) // it may be read-only
	noError(t, os.WriteFile(weights, damaged, 0o600))

	train := exec.CommandContext(t.Context(), program("lockstep"), "train", job, "--workers", "1", "--out", filepath.Join(t.TempDir(), "model.safetensors"))
	out, err = train.CombinedOutput()
	if err == nil || !strings.Contains(string(out), weights) {
		t.Errorf("damaged weights must be refused with the name of their file, but got %v:\n%s", err, out)
	}
}
