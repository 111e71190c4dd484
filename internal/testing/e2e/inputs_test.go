package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// pytorchJobs is the folder of the jobs that internal/jobs/prepare compares with PyTorch.
const pytorchJobs = "../../jobs/prepare/testdata/pytorch"

// TestOneHashWithNamedInputs covers several inputs and targets, variable lengths and tied weights.
func TestOneHashWithNamedInputs(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	c := newMixedCluster(t, withoutFiles(t))
	for _, name := range []string{"reviews", "gpt", "classifier"} {
		t.Run(name, func(t *testing.T) {
			c.in(t).oneHash(filepath.Join(pytorchJobs, name+".yaml"), "model[1].dropout=0.2", "epochs=null")
		})
	}
}

// withoutFiles returns the variable that keeps coordinators and workers from reading the files of a test, so
// that they get everything from `lockstep submit`.
func withoutFiles(t *testing.T) string { return "LOCKSTEP_DATA_ROOTS=" + t.TempDir() }

// mixedCluster has three workers with different instruction sets, as far as this machine has them.
type mixedCluster struct{ *cluster }

func newMixedCluster(t *testing.T, env ...string) mixedCluster {
	c := mixedCluster{newCluster(t, 1, 0, env...)}
	for i := range 3 {
		c.startMixed(i)
	}
	c.awaitWorkers(3)
	return c
}

// in returns the same cluster for a subtest.
func (c mixedCluster) in(t *testing.T) mixedCluster {
	shared := *c.cluster
	shared.t = t
	return mixedCluster{&shared}
}

// startMixed starts worker i, counted from 0.
func (c mixedCluster) startMixed(i int) {
	isas := tensor.ISAs()
	env := []string{"LOCKSTEP_ISA=" + isas[i%len(isas)]}
	if i == 1 { // for checkCheckpointSize, w2 keeps the checkpoints of jobs that have succeeded
		env = append(env, "LOCKSTEP_SAVE_TO="+filepath.Join(c.dir, "w2", "checkpoints"))
	}
	c.startWorker(fmt.Sprintf("w%d", i+1), env...)
}

// oneHash trains a job on one worker, on two, and on three of which one is killed and replaced. It
// requires one hash, and returns the run with the kill. The job is short, and is made longer if it
// ends before the kill.
func (c mixedCluster) oneHash(file string, overrides ...string) (killed *pb.Job) {
	c.t.Helper()
	const maxSteps = 2000
	for steps := 16; killed == nil; steps *= 3 {
		if steps > maxSteps {
			c.t.Fatal("the job always ended before the kill")
		}
		overrides = append(overrides, fmt.Sprintf("steps=%d", steps), fmt.Sprintf("checkpoint.every=%d", steps/2))
		killed = c.throughKill(file, overrides)
	}
	for i, id := range []string{c.send(file, 1, overrides), c.send(file, 2, overrides)} {
		if got := c.finish(id).GetWeightsSha256(); got != killed.GetWeightsSha256() {
			c.t.Errorf("weights %s on %d workers, but %s on 3 with a kill", got, i+1, killed.GetWeightsSha256())
		}
	}
	return killed
}

// send submits a job for an exact number of workers, from a copy of its folder that it then deletes.
func (c mixedCluster) send(file string, workers int, overrides []string) (id string) {
	c.t.Helper()
	dir := c.t.TempDir()
	noError(c.t, os.CopyFS(dir, os.DirFS(filepath.Dir(file))))
	defer func() { noError(c.t, os.RemoveAll(dir)) }()
	args := []string{"submit", filepath.Join(dir, filepath.Base(file)), "--set", fmt.Sprintf("workers.min=%d", workers), "--set", fmt.Sprintf("workers.max=%d", workers)}
	for _, override := range overrides {
		args = append(args, "--set", override)
	}
	out, err := c.lockstep(args...)
	if err != nil {
		c.t.Fatalf("lockstep %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return lines[len(lines)-1]
}

// throughKill trains a job on three workers, and after the first steps replaces one of them with a
// worker that has an empty disk. It returns nil if no step was left for the new worker.
func (c mixedCluster) throughKill(file string, overrides []string) *pb.Job {
	c.t.Helper()
	audit := c.auditFile("w1")
	noError(c.t, os.Truncate(audit, 0))
	id := c.send(file, 3, overrides)
	c.until("the first steps", func() bool { return audittest.Committed(c.t, audit) >= 3 })
	c.kill("w1")
	noError(c.t, os.RemoveAll(filepath.Join(c.dir, "w1")))
	noError(c.t, os.Truncate(audit, 0))
	c.startMixed(0)
	job := c.finish(id)
	c.awaitWorkers(3)
	if audittest.Committed(c.t, audit) == 0 {
		c.t.Log("the kill came after the last step")
		return nil
	}
	return job
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
