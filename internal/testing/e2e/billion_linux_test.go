package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// LoRA on a Llama of 1.24 billion parameters takes steps of 512 tokens within 6 GB, summed over the peaks of the
// coordinator, the worker and the CLI. The model is the same if the worker is killed after the first step.
func TestLoRAOnABillionParameters(t *testing.T) {
	tier.From(t, tier.All)
	dir := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 128256, Width: 2048, Inner: 8192, Layers: 16, Heads: 32, KVHeads: 8, Tied: true}.Write(dir)) // Llama-3.2-1B
	hubtest.Write(t, dir, "text.txt", randommodel.Text(2*512))
	hubtest.Write(t, dir, "job.yaml", "name: llama\ndata: {format: language, train: text.txt, length: 512}\nmodel: {pretrained: ., mode: lora}\n"+
		"precision: float32\nsteps: 2\nglobal_batch: 1\nlanes: 1\ncheckpoint: {every: 1}\n")
	var hashes []string
	for _, kill := range []bool{false, true} {
		t.Run(fmt.Sprint("kill=", kill), func(t *testing.T) { hashes = append(hashes, trainLlama(t, filepath.Join(dir, "job.yaml"), kill)) })
	}
	if len(hashes) == 2 && hashes[0] != hashes[1] {
		t.Errorf("the model is %s without a kill, and %s with one", hashes[0], hashes[1])
	}
}

// trainLlama trains the job on a cluster of its own, checks the memory, and returns the hash of the model.
func trainLlama(t *testing.T, file string, kill bool) string {
	t.Setenv("LOCKSTEP_STALL_TIMEOUT", "30m") // a step may take minutes on a busy machine
	c := newCluster(t, 1, 1)
	submit := exec.Command(program("lockstep"), "submit", file, "--coordinators", c.addresses[0])
	said, err := submit.CombinedOutput()
	if t.Logf("%s", said); err != nil {
		t.Fatal(err)
	}
	jobs, err := c.client.Jobs(c.context())
	noError(t, err)
	var worker int64
	if kill {
		c.awaitFile("w1", "checkpoints", "*", "*.safetensors")
		worker = c.peak("w1")
		c.kill("w1")
		c.startWorker("w1")
	}
	c.awaitFile("w1", "models", "*.safetensors")
	job := c.finish(jobs[0].GetId())
	if kill && job.GetGeneration() < 2 {
		t.Error("the job ended before the kill")
	}
	worker = max(worker, c.peak("w1"))
	coordinator, cli := c.peak("c1"), submit.ProcessState.SysUsage().(*syscall.Rusage).Maxrss<<10
	t.Logf("peaks: worker %d MB, coordinator %d MB, CLI %d MB; model %s", worker/1e6, coordinator/1e6, cli/1e6, job.GetWeightsSha256())
	if sum := worker + coordinator + cli; sum > 6e9 {
		t.Errorf("the processes need %d MB, want at most 6000", sum/1e6)
	}
	return job.GetWeightsSha256()
}

// awaitFile waits for a file of a worker. Only the timeout of the test limits that, unless the worker ends.
func (c *cluster) awaitFile(id string, pattern ...string) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		found, err := filepath.Glob(filepath.Join(c.dir, id, filepath.Join(pattern...)))
		if noError(c.t, err); len(found) > 0 {
			return
		}
		c.peak(id)
	}
}
