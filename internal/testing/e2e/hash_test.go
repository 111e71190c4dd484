package e2e

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/audittest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// This is the job whose hashes are compared: a CNN with dropout and Adam.
const (
	jobFile = "testdata/cnn.yaml"

	// Faults need a job that is still running when they are noticed. This many steps
	// take seconds on the fastest machine.
	longSteps = 2000
	killSteps = 800 // suffice if only kills have to come in time, and no worker has to join
	early     = 100 // a fault occurs after a worker has done this many steps
)

// long is the override that makes the job long.
var long = fmt.Sprintf("steps=%d", longSteps)

// trained is the object that `lockstep train --json` prints.
type trained struct {
	State         string `json:"state"`
	Steps         int    `json:"steps"`
	RefitSteps    int    `json:"refit_steps"`
	WeightsSHA256 string `json:"weights_sha256"`
}

// train trains the job whose hashes are compared.
func train(t *testing.T, env []string, args ...string) trained {
	t.Helper()
	return trainFile(t, jobFile, env, args...)
}

// trainFile runs `lockstep train` and returns the object that it prints.
func trainFile(t *testing.T, file string, env []string, args ...string) (result trained) {
	t.Helper()
	model := filepath.Join(t.TempDir(), "model.safetensors")
	cmd := exec.CommandContext(t.Context(), program("lockstep"), append([]string{"train", file, "--json", "--out", model}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	lines := strings.Split(strings.TrimSpace(string(out)), "\n")
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &result); err != nil {
		t.Fatalf("last line %q: %v", lines[len(lines)-1], err)
	}
	weights, err := os.ReadFile(model)
	if err != nil {
		t.Fatal(err)
	}
	if sum := sha256.Sum256(weights); hex.EncodeToString(sum[:]) != result.WeightsSHA256 {
		t.Errorf("weights_sha256 is %s, but the file has %x", result.WeightsSHA256, sum)
	}
	return result
}

// TestSmoke checks the main promise quickly: one worker and two compute the same bits.
func TestSmoke(t *testing.T) {
	short := []string{"--set", "steps=10", "--set", "checkpoint.every=4"}
	one := train(t, nil, append(short, "--workers", "1")...)
	two := train(t, nil, append(short, "--workers", "2")...)
	if one.Steps != 10 || one.State != "succeeded" {
		t.Errorf("%+v", one)
	}
	if one != two {
		t.Errorf("1 worker: %+v, 2 workers: %+v", one, two)
	}
}

// TestLostWorkerChangesNoBit kills one of three worker processes while they train.
func TestLostWorkerChangesNoBit(t *testing.T) {
	throughFaults(t, jobFile, killSteps, "worker killed")
}

// TestOneHash trains one job on clusters that differ in every possible way.
func TestOneHash(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	steps := tier.Pick(20, 300) // without SIMD a step takes 25 times as long
	length := fmt.Sprint("steps=", steps)
	reference := train(t, nil, "--set", length, "--workers", "1")
	if reference.Steps != steps {
		t.Fatalf("%d steps, want %d", reference.Steps, steps)
	}
	for _, n := range tier.Pick([]int{5}, []int{2, 3, 5}) {
		t.Run(fmt.Sprintf("workers=%d", n), func(t *testing.T) {
			if got := train(t, nil, "--set", length, "--workers", strconv.Itoa(n)); got != reference {
				t.Errorf("%+v, want %+v", got, reference)
			}
		})
	}
	for _, isa := range []string{"avx512", "avx2", "portable"} {
		t.Run("isa="+isa, func(t *testing.T) {
			needsISA(t, isa)
			if got := train(t, []string{"LOCKSTEP_ISA=" + isa}, "--set", length, "--workers", "2"); got != reference {
				t.Errorf("%+v, want %+v", got, reference)
			}
		})
	}
	for _, n := range []string{"1", "2"} {
		t.Run("GOMAXPROCS="+n, func(t *testing.T) {
			if got := train(t, []string{"GOMAXPROCS=" + n}, "--set", length, "--workers", "2", "--threads", n); got != reference {
				t.Errorf("%+v, want %+v", got, reference)
			}
		})
	}
	t.Run("mixed ISAs", func(t *testing.T) {
		if got := mixedISAs(t, length); got != reference.WeightsSHA256 {
			t.Errorf("weights %s, want %s", got, reference.WeightsSHA256)
		}
	})
}

// TestOneHashThroughFaults causes faults in clusters that train one job.
func TestOneHashThroughFaults(t *testing.T) {
	tier.From(t, tier.CI)
	throughFaults(t, jobFile, longSteps, "worker killed", "worker added", "leader killed", "all killed")
}

// TestGANThroughFaults does the same with two networks that take turns.
func TestGANThroughFaults(t *testing.T) {
	tier.From(t, tier.All)
	throughFaults(t, "testdata/gan.yaml", killSteps, "worker killed", "all killed")
}

// TestOneHashWithFewerBytes does all of this with the settings for slow networks. Each number
// of workers uses another instruction set of this machine.
func TestOneHashWithFewerBytes(t *testing.T) {
	tier.From(t, tier.All)
	for _, file := range []string{"testdata/int8.yaml", "testdata/local.yaml", "testdata/int4.yaml"} {
		t.Run(filepath.Base(file), func(t *testing.T) {
			short := func(workers int, env ...string) trained {
				return trainFile(t, file, env, "--set", "steps=50", "--workers", strconv.Itoa(workers))
			}
			reference := short(1)
			for i, n := range []int{2, 3, 5} {
				isa := tensor.ISAs()[i%len(tensor.ISAs())]
				t.Run(fmt.Sprintf("workers=%d isa=%s", n, isa), func(t *testing.T) {
					if got := short(n, "LOCKSTEP_ISA="+isa); got != reference {
						t.Errorf("%+v, want %+v", got, reference)
					}
				})
			}
			throughFaults(t, file, killSteps, "worker killed", "all killed")
		})
	}
}

// throughFaults compares the models of jobs with faults with that of a job without any.
func throughFaults(t *testing.T, file string, length int, names ...string) {
	faults := map[string]func(*testing.T, string, int) string{
		"worker killed": workerKilled, "worker added": workerAdded, "leader killed": leaderKilled, "all killed": allKilled,
	}
	reference := trainFile(t, file, nil, "--workers", "1", "--set", fmt.Sprint("steps=", length))
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			if got := faults[name](t, file, length); got != reference.WeightsSHA256 {
				t.Errorf("weights %s, want %s", got, reference.WeightsSHA256)
			}
		})
	}
}

func needsISA(t *testing.T, isa string) {
	t.Helper()
	for _, have := range tensor.ISAs() {
		if have == isa {
			return
		}
	}
	t.Skipf("this machine has no %s, only %v", isa, tensor.ISAs())
}

// mixedISAs trains on a ring with one worker for every instruction set of this machine.
func mixedISAs(t *testing.T, length string) string {
	isas := tensor.ISAs()
	if len(isas) < 2 {
		t.Skipf("this machine has only %v", isas)
	}
	c := newCluster(t, 1, 0)
	for i, isa := range isas {
		c.startWorker(fmt.Sprintf("w%d", i+1), "LOCKSTEP_ISA="+isa)
	}
	job := c.finish(c.submit(jobFile, length, fmt.Sprintf("workers.min=%d", len(isas))))
	for i := range isas {
		if n := audittest.Committed(t, c.auditFile(fmt.Sprintf("w%d", i+1))); n == 0 {
			t.Errorf("worker w%d (%s) did no step", i+1, isas[i])
		}
	}
	return job.GetWeightsSha256()
}

// reach waits until worker id has done at least n steps, and returns how many it has
// done.
func (c *cluster) reach(id string, n int) (done int) {
	c.t.Helper()
	c.until(fmt.Sprintf("%s does %d steps", id, n), func() bool {
		done = audittest.Committed(c.t, c.auditFile(id))
		return done >= n
	})
	if done >= longSteps-20 {
		c.t.Fatalf("the fault came too late: %d of %d steps were done", done, longSteps)
	}
	return done
}

func workerKilled(t *testing.T, file string, length int) string {
	c := newCluster(t, 1, 3)
	id := c.submit(file, fmt.Sprint("steps=", length))
	c.reach("w2", early)
	c.kill("w2")
	job := c.finish(id)
	if n := audittest.Committed(t, c.auditFile("w2")); n >= length-1 {
		t.Errorf("w2 had done %d of %d steps before it was killed", n, length)
	}
	if job.GetGeneration() < 2 {
		t.Errorf("generation %d: the loss of a worker went unnoticed", job.GetGeneration())
	}
	return job.GetWeightsSha256()
}

func workerAdded(t *testing.T, file string, length int) string {
	c := newCluster(t, 1, 1)
	id := c.submit(file, fmt.Sprint("steps=", length))
	c.reach("w1", early)
	c.startWorker("w2")
	job := c.finish(id)
	if n := audittest.Committed(t, c.auditFile("w2")); n == 0 || n > length-early {
		t.Errorf("the late worker did %d of %d steps", n, length)
	}
	return job.GetWeightsSha256()
}

func leaderKilled(t *testing.T, file string, length int) string {
	c := newCluster(t, 3, 2)
	id := c.submit(file, fmt.Sprint("steps=", length))
	old := c.leader()
	c.reach("w1", early)
	c.kill(old)
	if n := audittest.Committed(t, c.auditFile("w1")); n >= length {
		t.Errorf("the job was over when its leader was killed")
	}
	job := c.finish(id)
	if now := c.leader(); now == old {
		t.Errorf("%s still leads", now)
	}
	return job.GetWeightsSha256()
}

func allKilled(t *testing.T, file string, length int) string {
	c := newCluster(t, 3, 2)
	id := c.submit(file, fmt.Sprint("steps=", length), "checkpoint.every=40")
	c.reach("w1", early)
	for _, p := range []string{"w1", "w2", "c1", "c2", "c3"} {
		c.kill(p)
	}
	before := audittest.Committed(t, c.auditFile("w1"))
	most := max(before, audittest.Committed(t, c.auditFile("w2"))) // w2 may have continued alone
	for i := range 3 {
		c.startCoordinator(i + 1)
	}
	c.startWorker("w1")
	c.startWorker("w2")
	job := c.finish(id)
	again := audittest.Read(t, c.auditFile("w1"))
	var first *audittest.Entry
	for i := before; i < len(again) && first == nil; i++ {
		if e := again[i].Committed; e != nil && e.Generation > 1 {
			first = e
		}
	}
	if first == nil {
		t.Fatal("no step was done after the resume")
	}
	const perEpoch = 157 // steps of 64 records, of 10,000 in all
	if at := first.Epoch*perEpoch + first.Step; at < 40 || at > most {
		t.Errorf("it continued at step %d, want the last checkpoint, from 40 to %d", at, most)
	}
	return job.GetWeightsSha256()
}

// TestExactlyOnce accounts for every record when batches do not divide the epoch and a
// worker is killed in the middle.
func TestExactlyOnce(t *testing.T) {
	tier.From(t, tier.CI)
	const records = 10000 // in examples/digits
	for _, c := range []struct{ batch, lanes int }{{250, 7}, {240, 7}} {
		t.Run(fmt.Sprintf("batch=%d lanes=%d", c.batch, c.lanes), func(t *testing.T) {
			k := newCluster(t, 1, 3)
			const epochs = 4
			id := k.submit(jobFile, fmt.Sprintf("global_batch=%d", c.batch), fmt.Sprintf("lanes=%d", c.lanes), fmt.Sprintf("steps=%d", epochs*((records+c.batch-1)/c.batch)))
			k.reach("w2", 15)
			k.kill("w2")
			job := k.finish(id)
			if job.GetGeneration() < 2 {
				t.Errorf("generation %d: the kill went unnoticed", job.GetGeneration())
			}
			audittest.ExactlyOnce(t, audits(t, k.dir), "", epochs, records, c.batch, c.lanes)
		})
	}
}

// audits returns the audits of all workers whose files are in a folder.
func audits(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.audit"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no audits in %s: %v", dir, err)
	}
	return files
}
