package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/submission/feed"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// fedResult is the last line of the program.
type fedResult struct {
	Weights string `json:"weights_sha256"`
	Batches string `json:"batches_sha256"`
}

// loaderScript runs the program as lockstep.torch does.
type loaderScript struct {
	t      *testing.T
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *json.Decoder
	stderr bytes.Buffer // the log and the error, which arrive as events
	model  string
	batch  func(step int64) []byte

	from, next, until int64
	trained           float64
	epochs            int // whose callback has run
	result            fedResult
}

// startLoader runs a command for a job. The checkpoints are kept beside the job file.
func startLoader(t *testing.T, job string, args ...string) *loaderScript {
	t.Helper()
	s := &loaderScript{t: t, batch: fedjob.Batch, model: filepath.Join(t.TempDir(), "model.safetensors")}
	if args[0] == "train" {
		args = append(args, "--threads=1", "--checkpoint-dir", filepath.Join(filepath.Dir(job), "checkpoints"))
	}
	s.cmd = exec.Command(program("lockstep"), slices.Concat([]string{"--pipe"}, args, []string{"--attached", "--out", s.model, job})...)
	s.cmd.Dir, s.cmd.Stderr = filepath.Dir(job), t.Output()

	out, err := s.cmd.StdoutPipe()
	noError(t, err)
	s.out = json.NewDecoder(out)
	s.in, err = s.cmd.StdinPipe()
	noError(t, err)
	noError(t, s.cmd.Start())

	hang := time.AfterFunc(patience, func() { _ = s.cmd.Process.Kill() })
	t.Cleanup(func() {
		hang.Stop()
		s.in.Close()
		_ = s.cmd.Wait() // the test has seen its result
	})
	return s
}

// exchange sends the wanted batches before a step, and reads a line. It returns false at the end of the output.
func (s *loaderScript) exchange(before int64) bool {
	for ; s.next < min(s.until, before); s.next++ {
		batch := s.batch(s.next)
		fmt.Fprintf(s.in, "batch %d %d\n%s", s.next, len(batch), batch)
	}

	var line struct {
		Result   *fedResult
		Load     bool
		Log      string
		Error    *struct{ Message, Remedy string }
		Feed     *feed.Request
		Progress *struct{ Step float64 }
		Epoch    *struct{}
	}
	switch err := s.out.Decode(&line); {
	case err != nil:
		return false
	case line.Feed != nil:
		s.until = line.Feed.Until
		if line.Feed.From != nil {
			s.from, s.next = *line.Feed.From, *line.Feed.From
		}
		if line.Feed.Replay {
			s.next = 0
		}
	case line.Progress != nil:
		s.trained = line.Progress.Step
	case line.Epoch != nil:
		s.epochs++
		fmt.Fprintln(s.in, "continue")
	case line.Result != nil:
		s.result = *line.Result
	case line.Load:
		fmt.Fprintln(s.in, "loaded")
	case line.Error != nil:
		fmt.Fprintln(&s.stderr, line.Error.Message, line.Error.Remedy)
	default:
		s.stderr.WriteString(line.Log)
	}
	return true
}

// trainTo returns when the job has taken a number of steps, and waits for the next batch.
func (s *loaderScript) trainTo(steps int64) {
	s.t.Helper()
	for s.trained < float64(steps) {
		if !s.exchange(steps) {
			s.t.Fatalf("the program ended at step %v: %v\n%s", s.trained, s.cmd.Wait(), &s.stderr)
		}
	}
}

func (s *loaderScript) wait() error {
	for s.exchange(fedjob.Steps) {
	}
	return s.cmd.Wait()
}

func (s *loaderScript) finish() fedResult {
	s.t.Helper()
	if err := s.wait(); err != nil || s.result.Weights == "" {
		s.t.Fatalf("%v\n%s", err, &s.stderr)
	}
	return s.result
}

func (s *loaderScript) interruptAt(steps int64) {
	s.t.Helper()
	s.trainTo(steps)
	fmt.Fprintln(s.in, "cancel")
	s.in.Close()
	if s.wait() == nil {
		s.t.Fatal("the interrupted program has succeeded")
	}
}

func writeFedJob(t *testing.T, dir string) string {
	noError(t, fedjob.Write(dir))
	return filepath.Join(dir, "job.yaml")
}

const otherBatches = "the loader yields different batches"

func TestFedJobHasOneHash(t *testing.T) {
	tier.From(t, tier.CI)
	job := writeFedJob(t, t.TempDir())
	want := startLoader(t, job, "train", "--workers=1").finish()
	continues := func(t *testing.T, s *loaderScript, from int64) {
		t.Helper()
		if got := s.finish(); got != want || got.Batches == "" || s.from < from || strings.Contains(s.stderr.String(), otherBatches) {
			t.Errorf("from step %d: %+v, want %+v\n%s", s.from, got, want, &s.stderr)
		}
	}

	t.Run("three workers with a callback", func(t *testing.T) {
		continues(t, startLoader(t, job, "train", "--workers=3", "--set=workers.min=3", "--set=workers.verify=1", "--epoch-file", filepath.Join(t.TempDir(), "epoch")), 0)
	})

	t.Run("interrupted", func(t *testing.T) {
		startLoader(t, job, "train", "--workers=2").interruptAt(50)
		startLoader(t, job, "train", "--unfinished").finish()
		continues(t, startLoader(t, job, "train", "--workers=1"), 49)
	})

	t.Run("other batches", func(t *testing.T) {
		startLoader(t, job, "train", "--workers=1").interruptAt(50)
		s := startLoader(t, job, "train", "--workers=1")
		s.batch = func(step int64) []byte { return fedjob.Batch(step + 1) }
		if err := s.wait(); err == nil || !strings.Contains(s.stderr.String(), otherBatches) {
			t.Errorf("the training continued with other batches: %v\n%s", err, &s.stderr)
		}
		continues(t, startLoader(t, job, "train", "--workers=1"), 49)
	})

	t.Run("cancelled before a checkpoint", func(t *testing.T) {
		submit := []string{"submit", "--set=checkpoint.every=1000", "-c", newCluster(t, 1, 1).addresses[0], "--epoch-file", filepath.Join(t.TempDir(), "epoch")}
		startLoader(t, job, submit...).interruptAt(50)
		s := startLoader(t, job, submit...)
		continues(t, s, 0)
		if want := 3 - int(s.from+1)/fedjob.StepsPerEpoch; s.epochs != want {
			t.Errorf("%d callbacks from step %d on, want %d", s.epochs, s.from, want)
		}
	})

	t.Run("restored backup", func(t *testing.T) {
		old, fresh := newCluster(t, 1, 1), newCluster(t, 1, 1)
		backup := filepath.Join(t.TempDir(), "backup")
		startLoader(t, job, "submit", "-c", old.addresses[0]).trainTo(20)
		lockstep(t, "cluster", "backup", backup, "-c", old.addresses[0])
		lockstep(t, "cluster", "restore", backup, "-c", fresh.addresses[0])

		s := startLoader(t, job, "submit", "-c", fresh.addresses[0])
		continues(t, s, 0)
		if !strings.Contains(s.stderr.String(), "attached to") {
			t.Errorf("the call has not got the restored job:\n%s", &s.stderr)
		}
	})

	t.Run("faults", func(t *testing.T) {
		c := newCluster(t, 3, 3)
		submit := []string{"submit", "--upload=always", "--set=workers.min=3", "--coordinators", strings.Join(c.addresses, ",")}
		s := startLoader(t, job, submit...)
		s.trainTo(15)
		s.exchange(30) // these batches are on their way during the fault
		c.kill("w1")
		c.startWorker("w4")
		s.trainTo(45)
		s.exchange(55)
		c.kill(c.leader())
		s.trainTo(70)
		noError(t, s.cmd.Process.Kill())

		s = startLoader(t, job, submit...)
		s.interruptAt(100) // cancels the job
		if s.from != 69 {
			t.Errorf("the second client began at step %d, want 69", s.from)
		}
		continues(t, startLoader(t, job, submit...), 79)
	})
}

func TestFedBatchesTrainLikeStoredOnes(t *testing.T) {
	tier.From(t, tier.CI)
	dir := t.TempDir()
	job := writeFedJob(t, dir)
	noError(t, os.WriteFile(filepath.Join(dir, "all.safetensors"), fedjob.Records(0, fedjob.Steps*fedjob.GlobalBatch), 0o644))
	train := func(settings ...string) ([]safetensors.Tensor, string) {
		// A new job would get the newest edition, and so hide the one that feed implies.
		s := startLoader(t, job, append([]string{"train", "--workers=1", "--set=edition=9"}, settings...)...)
		s.batch = func(step int64) []byte { return fedjob.Records(int(step)*fedjob.GlobalBatch, fedjob.GlobalBatch) }
		s.finish()

		file, err := os.ReadFile(s.model)
		noError(t, err)
		tensors, metadata, err := safetensors.Read(bytes.NewReader(file))
		noError(t, err)
		if stated := strings.Count(fmt.Sprint(metadata), "edition: 10"); settings == nil && stated != 2 {
			t.Errorf("%d of the model's two jobs state the edition that feed implies", stated)
		}
		return tensors, s.model
	}

	stored, _ := train("--set=feed=null", "--set=draws=3", "--set=shuffle=none", "--set=data.train=all.safetensors")
	fed, model := train()
	if diff := cmp.Diff(stored, fed); diff != "" {
		t.Error(diff)
	}

	for want, args := range map[string][]string{
		"batches from a script's data loader": {"verify", model},
		"from a Python data loader":           {"train", "--workers=1", job},
		"120 steps":                           {"validate", job},
	} {
		cmd := exec.Command(program("lockstep"), args...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); !bytes.Contains(out, []byte(want)) {
			t.Errorf("%s: %v, want %q in\n%s", args[0], err, want, out)
		}
	}
}

func TestBadFedBatchesEndTheJob(t *testing.T) {
	tier.From(t, tier.CI)
	for want, bad := range map[string][]byte{
		"step 6: the batch from the data loader does not match the inputs that the job expects: it has 11 records": fedjob.Records(0, fedjob.GlobalBatch+1),
		"batch for step 6: not a valid safetensors file":                                                           []byte("text"),
	} {
		s := startLoader(t, writeFedJob(t, t.TempDir()), "train", "--workers=2")
		s.batch = func(step int64) []byte {
			if step == 5 {
				return bad
			}
			return fedjob.Batch(step)
		}
		if err := s.wait(); err == nil || !strings.Contains(s.stderr.String(), want) {
			t.Errorf("%v, want %q in\n%s", err, want, &s.stderr)
		}
	}
}
