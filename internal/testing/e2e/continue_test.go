package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// continued is the output of train --json for a job with start weights.
type continued struct {
	measures
	Start struct {
		ValidationLoss float64 `json:"validation_loss"`
		Kept           bool
	}
}

// trainIn runs train in a folder, and returns its result and what it printed for a person.
func trainIn(t *testing.T, dir string, args ...string) (result continued, text string) {
	t.Helper()
	var shown strings.Builder
	cmd := exec.CommandContext(t.Context(), program("lockstep"), append([]string{"train", "--json", "--threads", "1"}, args...)...)
	cmd.Dir, cmd.Stderr = dir, &shown
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &result)
	}
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", args, err, out, &shown)
	}
	return result, shown.String()
}

// A job whose learning rate is too high delivers its start, and leaves the file that it started from.
func TestContinuedJobKeepsABetterStart(t *testing.T) {
	tier.From(t, tier.All)
	dir := filepath.Dir(fineTuningJob(t))
	// Each job would fit a temperature of its own after training, which changes the losses even of the same weights.
	set := []string{"job.yaml", "--set", "data.validation={fraction: 0.25}", "--set", "data.columns.other=ignore", "--set", "calibrate=false"}
	first, _ := trainIn(t, dir, append(set, "--set", "model.mode=frozen", "--set", "epochs=20", "--workers", "1")...)
	before, err := os.ReadFile(filepath.Join(dir, "tiny.safetensors"))
	if err != nil {
		t.Fatal(err)
	}
	set = append(set, "--set", "start.weights=tiny.safetensors", "--set", "optimizer={adam: 5}", "--set", "early_stop={patience: 2}", "--workers", "2")
	second, text := trainIn(t, dir, set...)
	if second.Start.ValidationLoss != first.ValidationLoss || !second.Start.Kept || second.ValidationLoss != first.ValidationLoss || second.Loss != first.Loss || second.Epochs != 2 {
		t.Errorf("the first job ended with %+v, the second with %+v", first, second)
	}
	if !strings.Contains(text, "start  validation: loss") || !strings.Contains(text, "tiny-continued.safetensors") || strings.Count(text, "no epoch was better") != 1 {
		t.Errorf("train printed\n%s", text)
	}
	if after, err := os.ReadFile(filepath.Join(dir, "tiny.safetensors")); err != nil || string(after) != string(before) {
		t.Errorf("the start file has changed: %v", err)
	}
}

// A cluster that has neither the user's files nor the base model continues a model as train does, also through a kill,
// and in a search on a named dataset.
func TestContinuedJobOnACluster(t *testing.T) {
	tier.From(t, tier.All)
	t.Setenv("LOCKSTEP_DATA_ROOTS", t.TempDir())
	dir := filepath.Dir(fineTuningJob(t))
	trainIn(t, dir, "job.yaml", "--set", "model.mode=lora", "--workers", "1")
	t.Setenv("HF_HUB_OFFLINE", "1")
	hubtest.NewCache(t)
	hubtest.Write(t, dir, "next.yaml", "name: next\ndata: texts.csv\nmodel: {pretrained: tiny.safetensors, mode: full}\nepochs: 100\nearly_stop: {patience: 100}\n")
	want, _ := trainIn(t, dir, "next.yaml", "--workers", "1")
	c := newCluster(t, 1, 2)
	out, err := c.lockstep("submit", filepath.Join(dir, "next.yaml"), "--set", "workers.min=2")
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	words := strings.Fields(out)
	c.until("the first epochs", func() bool { return audittest.Committed(t, c.auditFile("w1")) >= 10 })
	c.kill("w1")
	c.startWorker("w3")
	if j := c.finish(words[len(words)-1]); j.GetWeightsSha256() != want.WeightsSHA256 || j.GetHistory()[0].GetStart().GetValidationLoss() == 0 {
		t.Errorf("the cluster gives %s with the start %v, train gives %s", j.GetWeightsSha256(), j.GetHistory()[0].GetStart(), want.WeightsSHA256)
	}
	hubtest.Write(t, dir, "search.yaml", "search: {method: grid, halving: false, fields: {model.mode: [frozen, lora]}}\n")
	for _, args := range [][]string{
		{"data", "add", "texts", filepath.Join(dir, "texts.csv")},
		{"tune", filepath.Join(dir, "next.yaml"), "--search", filepath.Join(dir, "search.yaml"), "--set", "epochs=1", "--set", "data.name=texts"},
	} {
		if out, err := c.lockstep(args...); err != nil || args[0] == "tune" && !strings.Contains(out, "model.mode=frozen  validation loss") {
			t.Errorf("%v: %v:\n%s", args, err, out)
		}
	}
}
