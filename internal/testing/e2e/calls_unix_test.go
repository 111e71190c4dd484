//go:build unix

package e2e

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// awaitJob waits until a job exists, and ok accepts it.
func (c *cluster) awaitJob(id, what string, ok func(*pb.Job) bool) {
	c.t.Helper()
	c.until(id+" "+what, func() bool {
		j, err := c.client.Job(c.t.Context(), id)
		return err == nil && ok(j)
	})
}

func anyJob(*pb.Job) bool { return true }

// signalCall runs a command until it has queued a job, and ends it with a signal.
func (c *cluster) signalCall(id string, signal os.Signal, args ...string) {
	c.t.Helper()
	c.start("call", program("lockstep"), nil, args...)
	c.awaitJob(id, "is queued", anyJob)
	noError(c.t, c.procs["call"].Process.Signal(signal))
	_ = c.procs["call"].Wait() // its error names the signal
	delete(c.procs, "call")
}

func (c *cluster) expectJobs(want int) {
	c.t.Helper()
	if jobs, err := c.client.Jobs(c.context()); err != nil || len(jobs) != want {
		c.t.Fatalf("the cluster has %d jobs, want %d: %v", len(jobs), want, err)
	}
}

func (s *loaderScript) expectSaid(text string) {
	s.t.Helper()
	if !strings.Contains(s.stderr.String(), text) {
		s.t.Errorf("want %q in\n%s", text, &s.stderr)
	}
}

// writeStoredJob writes the fed job with fixed data instead of its loader.
func writeStoredJob(t *testing.T) string {
	dir := t.TempDir()
	job := writeFedJob(t, dir)
	noError(t, os.WriteFile(job, []byte(strings.Replace(fedjob.Text, "feed:", "# feed:", 1)), 0o644))
	noError(t, os.WriteFile(filepath.Join(dir, "sample.safetensors"), fedjob.Records(0, 60), 0o644))
	return job
}

func TestCallCollectsAFinishedJob(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	c, job := newCluster(t, 1, 0), writeStoredJob(t)
	call := func(state string) *loaderScript {
		return startLoader(t, job, "submit", "-c", c.addresses[0], "--optimizer-file", filepath.Join(c.dir, state))
	}

	first := call("lost")
	c.awaitJob("fed-1", "is queued", anyJob)
	noError(t, first.cmd.Process.Kill())
	c.startWorker("w1")
	c.finish("fed-1")

	late := call("late").finish()
	c.expectJobs(1)
	calm := call("calm").finish()
	c.expectJobs(2)
	if late != calm || readFile(t, filepath.Join(c.dir, "late")) != readFile(t, filepath.Join(c.dir, "calm")) {
		t.Errorf("the late call has got another model or optimizer state: %v, want %v", late, calm)
	}
}

func TestCallSurvivesAChangedCluster(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	c, job := newCluster(t, 1, 1), writeStoredJob(t)

	// Nobody reads this pipe, so the first call cannot deliver its model, however soon the job ends.
	unread := filepath.Join(c.dir, "unread")
	noError(t, syscall.Mkfifo(unread, 0o600))
	call := []string{"submit", job, "--machines=all", "-c", c.addresses[0], "--out"}
	c.signalCall("fed-1", os.Kill, append(call, unread)...)
	c.finish("fed-1")
	c.startWorker("w2")
	c.awaitWorkers(2)

	call = append(call, filepath.Join(c.dir, "model.safetensors"))
	lockstep(t, call...)
	c.expectJobs(1)
	lockstep(t, call...)
	c.expectJobs(2)
}

func TestCallSurvivesSIGTERM(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	c := newCluster(t, 1, 0)
	call := []string{"cv", writeStoredJob(t), "--folds=2", "-c", c.addresses[0]}
	c.signalCall("fed-1", syscall.SIGTERM, call...)
	c.startWorker("w1")
	c.finish("fed-1")

	lockstep(t, call...)
	c.expectJobs(2)
}

// The second call has its job at another path, as with lockstep.torch, and another workers.max.
func TestCallNoticesCorrectedBatches(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	for _, call := range [][]string{{"train", "--workers=1"}, {"submit", "-c", newCluster(t, 1, 1).addresses[0]}} {
		job := writeFedJob(t, t.TempDir())
		first := startLoader(t, job, call...)
		first.trainTo(50)
		noError(t, first.cmd.Process.Kill())
		_ = first.wait() // it was killed

		moved := filepath.Join(filepath.Dir(job), "moved.yaml")
		noError(t, os.Rename(job, moved))
		second := startLoader(t, moved, append(call, "--set=workers.max=2")...)
		second.batch = func(step int64) []byte {
			if step == 35 {
				return fedjob.Batch(0)
			}
			return fedjob.Batch(step)
		}
		if err := second.wait(); err == nil {
			t.Errorf("%s continued the training on corrected batches", call[0])
		}
		second.expectSaid(otherBatches + " than before within the first")
	}
}

func TestCallThatWasReplacedOnlyWatches(t *testing.T) {
	tier.From(t, tier.All) // a client counts as lost after 30 seconds
	for _, interrupted := range []bool{false, true} {
		t.Run(fmt.Sprint("interrupted=", interrupted), func(t *testing.T) {
			t.Parallel()
			c, job := newCluster(t, 1, 1), writeFedJob(t, t.TempDir())
			call := func() *loaderScript {
				return startLoader(t, job, "submit", "-c", c.addresses[0], "--epoch-file", filepath.Join(t.TempDir(), "epoch"))
			}

			laptop := call()
			laptop.trainTo(20)
			noError(t, laptop.cmd.Process.Signal(syscall.SIGSTOP))
			defer laptop.cmd.Process.Kill()
			c.awaitJob("fed-1", "has lost its client", func(j *pb.Job) bool { return j.GetWait().GetClientLost() })
			server := call()
			server.trainTo(30)

			noError(t, laptop.cmd.Process.Signal(syscall.SIGCONT))
			if interrupted {
				noError(t, laptop.cmd.Process.Signal(os.Interrupt))
				_ = laptop.wait() // it was interrupted
			}
			if want := server.finish(); !interrupted && laptop.finish() != want {
				t.Errorf("the laptop has got %v, want %v", laptop.result, want)
			}

			laptop.expectSaid("another client has taken over fed-1")
			if laptop.epochs != 0 || server.epochs != 3 {
				t.Errorf("the laptop had %d callbacks, and the server %d", laptop.epochs, server.epochs)
			}
		})
	}
}

func TestCallWaitsForAFullStore(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	c := newCluster(t, 1, 0, "LOCKSTEP_SENT_DATA=0.001")
	s := startLoader(t, writeFedJob(t, t.TempDir()), "submit", "-c", c.addresses[0])
	c.awaitJob("fed-1", "is queued", anyJob)

	datasets, file := 0, filepath.Join(t.TempDir(), "part.bin")
	for size := 1 << 19; size >= 256; {
		noError(t, os.WriteFile(file, bytes.Repeat([]byte(rand.Text()[:16]), size/16), 0o644))
		if exec.Command(program("lockstep"), "data", "add", fmt.Sprint("d", datasets), file, "-c", c.addresses[0]).Run() == nil {
			datasets++
		} else {
			size /= 2
		}
	}

	ended := make(chan error, 1)
	go func() { ended <- s.wait() }()
	c.startWorker("w1")
	c.awaitJob("fed-1", "waits for room", func(j *pb.Job) bool { return j.GetWait().GetKind() == pb.Wait_KIND_STORE })
	for i := range datasets {
		lockstep(t, "data", "remove", fmt.Sprintf("d%d@1", i), "-c", c.addresses[0])
	}
	if err := <-ended; err != nil {
		t.Errorf("%v\n%s", err, &s.stderr)
	}
}
