package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// laptop is a folder that no machine of the cluster can read, with a job and its data.
func laptop(t *testing.T) (dir string) {
	t.Helper()
	t.Setenv("LOCKSTEP_DATA_ROOTS", t.TempDir())
	dir = t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(filepath.Join("..", "..", "..", "examples", "digits"))); err != nil {
		t.Fatal(err)
	}
	return dir
}

// lockstep runs a command as on the laptop.
func (c *cluster) lockstep(args ...string) (string, error) {
	c.t.Helper()
	cmd := exec.CommandContext(c.context(), program("lockstep"), append(args, "--coordinators", strings.Join(c.addresses, ","))...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// checkModel compares a model file with the hash that the coordinators know.
func checkModel(t *testing.T, file string, j *pb.Job) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if sum := sha256.Sum256(text); hex.EncodeToString(sum[:]) != j.GetWeightsSha256() {
		t.Errorf("the model has the hash %x, the job %s", sum, j.GetWeightsSha256())
	}
}

// A job whose data only the user's machine has is trained by a cluster without them, and one
// command gives the model back.
func TestDataAreSent(t *testing.T) {
	tier.From(t, tier.CI)
	dir := laptop(t)
	c := newCluster(t, 1, 2)
	job, model := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	if out, err := c.lockstep("submit", job, "--upload", "never"); err == nil || !strings.Contains(out, "jobs may not read this") {
		t.Errorf("without its data the job gives %v:\n%s", err, out)
	}
	out, err := c.lockstep("submit", job, "--out", model, "--set", "epochs=2", "--set", "workers.min=2")
	if err != nil || !strings.Contains(out, "sending ") {
		t.Fatalf("%v:\n%s", err, out)
	}
	all, err := c.client.Jobs(c.context())
	if err != nil || len(all) != 1 {
		t.Fatalf("%d jobs, %v", len(all), err)
	}
	checkModel(t, model, all[0])
}

// Sent data survive the loss of the leader and of a worker: a worker that joins later gets them
// from the other machines, and the model has the bits of an undisturbed training.
func TestSentDataSurviveLosses(t *testing.T) {
	tier.From(t, tier.All)
	dir := laptop(t)
	job, calm, model := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "calm.safetensors"), filepath.Join(dir, "m.safetensors")
	set := []string{"--set", "epochs=50", "--set", "workers.min=2"}
	train := exec.CommandContext(t.Context(), program("lockstep"), append([]string{"train", job, "--workers", "2", "--out", calm}, set...)...)
	train.Env = append(os.Environ(), "LOCKSTEP_DATA_ROOTS="+dir)
	if out, err := train.CombinedOutput(); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	c := newCluster(t, 3, 2)
	out, err := c.lockstep(append([]string{"submit", job}, set...)...)
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	id := lines[len(lines)-1]
	c.until("a copy of the data on every coordinator", func() bool {
		for _, node := range []string{"c1", "c2", "c3"} {
			parts, err := os.ReadDir(filepath.Join(c.dir, node, "sent", "parts"))
			files, err2 := os.ReadDir(filepath.Join(c.dir, node, "sent", "files"))
			if err != nil || err2 != nil || len(parts) > 0 || len(files) < 2 {
				return false
			}
		}
		return true
	})
	c.reach("w1", 1)
	c.kill(c.leader())
	c.kill("w1")
	c.startWorker("w3")
	j := c.finish(id)
	if j.GetGeneration() < 2 {
		t.Error("the job ended before it lost a worker")
	}
	if out, err := c.lockstep("download", id, "--out", model); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	checkModel(t, model, j)
	checkModel(t, calm, j)
}

// A dataset is sent once and gets a name. Jobs in a folder without its files train with it, also
// after all coordinators have restarted.
func TestNamedDataSet(t *testing.T) {
	tier.From(t, tier.All)
	dir := laptop(t)
	c := newCluster(t, 3, 2)
	must := func(args ...string) string {
		t.Helper()
		out, err := c.lockstep(args...)
		if err != nil {
			t.Fatalf("lockstep %s: %v:\n%s", strings.Join(args, " "), err, out)
		}
		return out
	}
	job := filepath.Join(t.TempDir(), "job.yaml") // without the data
	if text, err := os.ReadFile(filepath.Join(dir, "job.yaml")); err != nil || os.WriteFile(job, text, 0o600) != nil {
		t.Fatal(err)
	}
	if out := must("data", "add", "digits", dir); !strings.HasSuffix(out, "digits@1\n") {
		t.Errorf("added: %s", out)
	}
	train := func(args ...string) *pb.Job {
		t.Helper()
		lines := strings.Split(strings.TrimSpace(must(append([]string{"submit", "--set", "epochs=1"}, args...)...)), "\n")
		return c.finish(lines[len(lines)-1])
	}
	named := []string{job, "--set", "data.name=digits"}
	first, second, unnamed := train(named...), train(named...), train(filepath.Join(dir, "job.yaml"))
	for i := range c.addresses {
		c.kill(fmt.Sprintf("c%d", i+1))
	}
	for i := range c.addresses {
		c.startCoordinator(i + 1)
	}
	third := train(named...)
	if err := os.WriteFile(filepath.Join(dir, "notes.txt"), []byte("new"), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := must("data", "add", "digits", dir); !strings.HasSuffix(out, "digits@2\n") {
		t.Errorf("added with another file: %s", out)
	}
	must("data", "remove", "digits@1")
	if list := must("data", "list"); strings.Contains(list, "digits@1") || !strings.Contains(list, "digits@2") {
		t.Errorf("left:\n%s", list)
	}
	last := train(named...)
	for _, j := range []*pb.Job{second, unnamed, third, last} {
		if j.GetWeightsSha256() != first.GetWeightsSha256() {
			t.Errorf("%s has other weights than %s", j.GetId(), first.GetId())
		}
	}
	if log := must("logs", last.GetId()); !strings.Contains(log, "digits@2") {
		t.Errorf("the log does not name the version:\n%s", log)
	}
}
