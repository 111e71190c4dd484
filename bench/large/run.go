//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// setup holds the settings that all comparisons with PyTorch share.
type setup struct {
	lockstep, python string
	threads          int // threads applies to both lockstep and PyTorch. 0 means all cores.
	// env holds further environment variables for lockstep.
	env []string
}

func newSetup(flags *flag.FlagSet) *setup {
	var s setup
	flags.StringVar(&s.lockstep, "lockstep", "dist/lockstep", "the program; earlier builds to compare it with may precede it, as in OLD,NEW")
	flags.StringVar(&s.python, "python", "python3", "a Python interpreter with torch, torchvision, transformers and peft")
	return &s
}

func (s *setup) peerThreads() int { return cmp.Or(s.threads, runtime.NumCPU()) }

// run is the measurement of one whole job.
type run struct {
	Seconds   float64 `json:"seconds"` // Seconds is the time from process start until the model file is complete.
	Exit      float64 `json:"seconds_to_exit"`
	Rate      float64 `json:"records_per_second"`
	Memory    float64 `json:"peak_bytes"`
	Loss      float64 `json:"test_loss"`
	FirstLoss float64 `json:"first_loss,omitempty"` // FirstLoss is the loss of the first step. It is set only for PyTorch.
	Model     int64   `json:"model_bytes"`
	Others    float64 `json:"other_load"` // Others is the mean number of cores that other programs used.
	// Repeats is the number of steps that had to be repeated. It is nil if the program does not report that number.
	Repeats *int `json:"repeated_steps,omitempty"`

	began       time.Time
	cpu         time.Duration
	timed       window    // timed is the range of steps that Rate covers. It is set only for lockstep.
	step        float64   // step is lockstep's median time per step, in seconds.
	update      float64   // update is lockstep's median time in the optimizer per step, in seconds.
	stepSeconds []float64 // stepSeconds holds the time of each step. It is set only for PyTorch.
}

// validate runs `lockstep validate` on the job, and records its number of trained parameters and its default precision
// in t. As a side effect, this downloads any pretrained model and loads all files into the page cache, for both
// lockstep and PyTorch.
func (s *setup) validate(ctx context.Context, t *task) error {
	cmd := exec.CommandContext(ctx, s.lockstep, append([]string{"validate", "--json"}, t.jobArgs()...)...)
	cmd.Env = append(cmd.Environ(), "LOCKSTEP_DATA_CACHE=")
	var planned struct {
		work
		// These count the parameters in each low precision. A mixed-precision LoRA job has only Int8 parameters.
		Mixed, Int8 int
	}
	if _, err := measure(cmd, &planned); err != nil {
		return err
	}
	t.Trained, t.mixedByDefault = planned.Trained, planned.Mixed+planned.Int8 > 0
	return t.check("lockstep validate", planned.work)
}

func (t task) check(program string, done work) error {
	if done != t.work {
		return fmt.Errorf("%s of %s: the work is %+v instead of %+v", program, t.name, done, t.work)
	}
	return nil
}

// runLockstep runs `lockstep train` with its default settings, but with empty folders for the
// data cache, checkpoints and runs. The task must have been validated.
func (s *setup) runLockstep(ctx context.Context, t task, sets ...string) (run, error) {
	dir, err := tempDir()
	if err != nil {
		return run{}, err
	}
	defer os.RemoveAll(dir)
	trace, model := filepath.Join(dir, "trace.json"), filepath.Join(dir, "model.safetensors")
	args := append([]string{"train", "--json", "--trace", trace, "--out", model,
		"--runs", filepath.Join(dir, "runs"), "--checkpoint-dir", filepath.Join(dir, "checkpoints")}, t.jobArgs(sets...)...)
	if s.threads > 0 {
		args = append(args, "--workers", "1", "--threads", fmt.Sprint(s.threads))
	}
	cmd := exec.CommandContext(ctx, s.lockstep, args...)
	cmd.Env = append(cmd.Environ(), "HF_HUB_OFFLINE=1", "LOCKSTEP_DATA_CACHE="+filepath.Join(dir, "data"))
	cmd.Env = append(cmd.Env, s.env...)
	result := struct {
		work
		Loss    float64
		Repeats *int `json:"repeated_steps"`
	}{work: t.work} // The output overwrites only the steps and epochs. validate has already checked the other fields.
	result.Steps, result.Epochs = 0, 0
	r, err := measure(cmd, &result)
	if err != nil {
		return r, err
	}
	r.Loss, r.Repeats = result.Loss, result.Repeats
	return r, errors.Join(r.readTrace(trace, t), t.check("lockstep train", result.work), r.findModel(model, t.Trained))
}

// peerReport is the output of peer.py.
type peerReport struct {
	Work        work
	Tokens      tokens
	Loss        float64
	FirstLoss   float64   `json:"first_loss"`
	StepSeconds []float64 `json:"step_seconds"`
}

// runPeer runs the job in PyTorch. It does not set the run's Rate, because the caller must compute that over the same
// steps that were timed for lockstep.
func (s *setup) runPeer(ctx context.Context, t task, flags ...string) (run, error) {
	dir, err := tempDir()
	if err != nil {
		return run{}, err
	}
	defer os.RemoveAll(dir)
	model := filepath.Join(dir, "model.safetensors")
	cmd := peerCommand(ctx, []string{s.python}, append(t.peerArgs(s.peerThreads(), flags...), "--out", model)...)
	cmd.Env = append(cmd.Env, "TORCHINDUCTOR_CACHE_DIR="+dir)
	// torch.compile starts compilers. If the job is canceled, end them too, so that they do not disturb the next run.
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	var report peerReport
	r, err := measure(cmd, &report)
	if err != nil {
		return r, err
	}
	r.Loss, r.FirstLoss, r.stepSeconds = report.Loss, report.FirstLoss, report.StepSeconds
	return r, errors.Join(t.check("PyTorch", report.Work), t.checkTokens(report.Tokens), r.findModel(model, t.Trained))
}

// measure runs cmd, records its time and peak memory, and decodes the JSON that it prints into output.
func measure(cmd *exec.Cmd, output any) (r run, err error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	busy := busySeconds()
	r.began = time.Now()
	r.Memory, err = runWatched(cmd)
	r.Exit = time.Since(r.began).Seconds()
	if err == nil {
		r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		r.Others = max(0, busySeconds()-busy-r.cpu.Seconds()) / r.Exit
		err = json.Unmarshal(stdout.Bytes(), output)
	}
	if err != nil {
		return r, fmt.Errorf("%s: %w\n%s%s", cmd, err, &stdout, &stderr)
	}
	return r, nil
}

// findModel records the size of the model file, and the time at which it was last written or renamed. It returns an
// error if the file is too small to hold the trained parameters.
func (r *run) findModel(path string, trained int) error {
	var info unix.Stat_t
	if err := unix.Stat(path, &info); err != nil {
		return fmt.Errorf("the model %s: %w", path, err)
	}
	r.Seconds = time.Unix(info.Ctim.Unix()).Sub(r.began).Seconds()
	r.Model = info.Size
	if r.Model < 4*int64(trained) {
		return fmt.Errorf("%s has only %d bytes for %d parameters", path, r.Model, trained)
	}
	return nil
}
