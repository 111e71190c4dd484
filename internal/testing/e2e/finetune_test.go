package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// fineTuningJob writes a job for a tiny model on a mock hub, with its data, and returns its file.
func fineTuningJob(t *testing.T) string {
	hubtest.Serve(t, map[string]string{"tiny/bert": hubtest.Folder(t, "bert")})
	dir := t.TempDir()
	hubtest.Write(t, dir, "texts.csv", hubtest.Texts(96))
	hubtest.Write(t, dir, "job.yaml", `name: tiny
data: {format: csv, train: texts.csv, test: {fraction: 0.25}, target: category, columns: {text: text, other: text, category: category}}
model: hf://tiny/bert
epochs: 3
`)
	return filepath.Join(dir, "job.yaml")
}

func TestFineTuningHasOneHash(t *testing.T) {
	tier.From(t, tier.All)
	job, isas := fineTuningJob(t), tensor.ISAs()
	for _, mode := range []string{"full", "lora", "frozen"} {
		hashes := map[string]bool{}
		for i := range 3 {
			env := []string{"LOCKSTEP_ISA=" + isas[i%len(isas)]}
			hashes[trainFile(t, job, env, "--set", "model.mode="+mode, "--threads", "1", "--workers", fmt.Sprint(i+1)).WeightsSHA256] = true
		}
		if len(hashes) != 1 {
			t.Errorf("%s: hashes %v", mode, hashes)
		}
	}
}

// The cluster can read neither the user's files nor the cache, and has no hub.
func TestPretrainedModelIsSent(t *testing.T) {
	tier.From(t, tier.CI)
	t.Setenv("LOCKSTEP_DATA_ROOTS", t.TempDir())
	t.Setenv("HF_HUB_OFFLINE", "1")
	c := newCluster(t, 1, 2)
	job := fineTuningJob(t)
	dir := filepath.Dir(job)
	if err := os.CopyFS(filepath.Join(dir, "bert"), os.DirFS(hubtest.Folder(t, "bert"))); err != nil {
		t.Fatal(err)
	}
	if out, err := c.lockstep("data", "add", "texts", filepath.Join(dir, "texts.csv")); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	for _, model := range []string{"model=hf://tiny/bert", "model=bert"} {
		var hashes []string
		for _, data := range []string{"data.name=null", "data.name=texts"} {
			out, err := c.lockstep("submit", job, "--watch", "--set", model, "--set", data)
			_, hash, found := strings.Cut(out, "weights sha256:")
			hash, _, _ = strings.Cut(hash, "\n")
			if hashes = append(hashes, hash); err != nil || !found {
				t.Fatalf("%s, %s: %v:\n%s", model, data, err, out)
			}
		}
		if hashes[0] != hashes[1] {
			t.Errorf("%s: a named dataset gives another model: %v", model, hashes)
		}
	}
}

func TestFineTuningSurvivesAKill(t *testing.T) {
	tier.From(t, tier.All)
	job := fineTuningJob(t)
	c := newCluster(t, 1, 2)
	for i, mode := range []string{"frozen", "lora", "full"} {
		set := []string{"--set", "model.mode=" + mode, "--set", "epochs=300", "--set", "checkpoint.every=300"}
		want := trainFile(t, job, nil, append(set, "--workers", "1")...).WeightsSHA256
		victim := fmt.Sprint("w", i+1)
		before := audittest.Committed(t, c.auditFile(victim))
		out, err := c.lockstep(append([]string{"submit", job, "--set", "workers.min=2"}, set...)...)
		if err != nil {
			t.Fatalf("%v:\n%s", err, out)
		}
		lines := strings.Fields(out)
		id := lines[len(lines)-1]
		c.until("the first epochs", func() bool { return audittest.Committed(t, c.auditFile(victim)) >= before+20 })
		c.kill(victim)
		c.startWorker(fmt.Sprint("w", i+3))
		if j := c.finish(id); j.GetWeightsSha256() != want || j.GetGeneration() < 2 {
			t.Errorf("%s: weights %s after %d generations, want %s after several", mode, j.GetWeightsSha256(), j.GetGeneration(), want)
		}
	}
}
