package e2e

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// desk is a user's folder with a job that takes a few seconds, and with the folders of lockstep.
type desk struct {
	t   *testing.T
	dir string
}

const (
	deskEpochs = 24
	deskSteps  = deskEpochs * 150
)

func newDesk(t *testing.T) desk {
	tier.From(t, tier.All)
	return deskIn(t, t.TempDir())
}

// deskIn writes the job and its data to dir.
func deskIn(t *testing.T, dir string) desk {
	d := desk{t, dir}
	var rows strings.Builder
	rows.WriteString("a,b,y\n")
	for i := range 1500 {
		fmt.Fprintf(&rows, "%d,%d,%d\n", i*37%101, i*13%59, i*37%101-2*(i*13%59)+i%7)
	}
	d.write("rows.csv", rows.String())
	d.write("job.yaml", fmt.Sprintf(`name: rows
data: {format: csv, train: rows.csv, target: y, test: {fraction: 0.2}}
model: [{dense: 192}, relu, {dropout: 0.1}, {dense: 192}, relu, {dense: 1}]
loss: mse
optimizer: adam
epochs: %d
global_batch: 8
lanes: 4
checkpoint: {every: 100}
`, deskEpochs))
	noError(t, os.Mkdir(d.path("tmp"), 0o755))
	return d
}

func (d desk) path(name string) string { return filepath.Join(d.dir, name) }

func (d desk) write(name, text string) { noError(d.t, os.WriteFile(d.path(name), []byte(text), 0o644)) }

func (d desk) glob(pattern string) []string {
	files, err := filepath.Glob(d.path(pattern))
	noError(d.t, err)
	return files
}

// command is a running lockstep.
type command struct {
	desk
	*exec.Cmd
	log string // what it prints
}

func (d desk) start(args ...string) command { return d.startWith(func(*exec.Cmd) {}, args...) }

func (d desk) startWith(change func(*exec.Cmd), args ...string) command {
	log, err := os.CreateTemp(d.dir, "log-")
	noError(d.t, err)
	defer log.Close()
	c := command{d, exec.CommandContext(d.t.Context(), program("lockstep"), args...), log.Name()}
	c.Dir, c.Stdout, c.Stderr = d.dir, log, log
	c.Env = append(os.Environ(), "LOCKSTEP_RUNS="+d.path("runs"), "LOCKSTEP_CHECKPOINT_DIR="+d.path("kept"), "TMPDIR="+d.path("tmp"), "LOCKSTEP_THREADS=1")
	change(c.Cmd)
	noError(d.t, c.Start())
	return c
}

func (d desk) train(args ...string) command {
	return d.start(append([]string{"train", "job.yaml", "--workers", "1"}, args...)...)
}

// saving waits until a worker has saved a checkpoint.
func (c command) saving() command {
	c.t.Helper()
	(&cluster{t: c.t}).until("a checkpoint", func() bool {
		return len(c.glob("kept/*/workers/*/*/*.safetensors")) > 0 && strings.Contains(readFile(c.t, c.log), "running")
	})
	return c
}

func (c command) signal(s syscall.Signal) command {
	noError(c.t, c.Process.Signal(s))
	return c
}

// children sends a signal to the processes of the command whose arguments contain a word.
func (c command) children(word string, s syscall.Signal) command {
	for _, pid := range c.pids(word) {
		noError(c.t, syscall.Kill(pid, s))
	}
	return c
}

// pids returns those processes.
func (c command) pids(word string) (pids []int) {
	files, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is well formed
	for _, file := range files {
		if status, _ := os.ReadFile(file); strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", c.Process.Pid)) &&
			strings.Contains(readFile(c.t, filepath.Join(filepath.Dir(file), "cmdline")), "\x00"+word+"\x00") {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			pids = append(pids, pid)
		}
	}
	return pids
}

// ends waits for the exit code, -1 after a kill, and returns the output, which must match the patterns.
func (c command) ends(code int, patterns ...string) string {
	c.t.Helper()
	err := c.Wait()
	out := readFile(c.t, c.log)
	if c.ProcessState.ExitCode() != code {
		c.t.Fatalf("%v: %v, want exit code %d\n%s", c.Args, err, code, out)
	}
	for _, p := range patterns {
		if absent, ok := strings.CutPrefix(p, "!"); regexp.MustCompile(absent).MatchString(out) == ok {
			c.t.Fatalf("%v: want %s in\n%s", c.Args, p, out)
		}
	}
	return out
}

func (c command) interrupted(patterns ...string) string {
	c.t.Helper()
	return c.saving().signal(syscall.SIGINT).ends(130, append(patterns, "finishing the current step", `interrupted; step \d+ of \d+ is saved`, "--unfinished", "--fresh")...)
}

func (d desk) same(a, b string) {
	d.t.Helper()
	if readFile(d.t, d.path(a)) != readFile(d.t, d.path(b)) {
		d.t.Errorf("%s and %s differ", a, b)
	}
}

// run returns the only run, with its steps.
func (d desk) run() (*runs.Run, []int64) {
	d.t.Helper()
	store, all := runs.Store{Dir: d.path("runs")}, d.glob("runs/rows-*")
	if len(all) != 1 {
		d.t.Fatalf("runs: %v", all)
	}
	r, err := store.Open(filepath.Base(all[0]))
	points, stepsErr := store.Steps(filepath.Base(all[0]))
	noError(d.t, errors.Join(err, stepsErr))
	var steps []int64
	for _, p := range points {
		steps = append(steps, p.GlobalStep)
	}
	return r, steps
}

// One training is interrupted in every way, and continued with other workers.
func TestInterruptedTrainingContinues(t *testing.T) {
	d := newDesk(t)
	d.train("--runs", "none", "--out", "want").ends(0, "!continuing")

	out := d.train("--workers", "2", "--json").interrupted("!continuing")
	var stopped struct {
		State string
		Steps int64
	}
	noError(t, json.Unmarshal([]byte(regexp.MustCompile(`(?m)^\{.*`).FindString(out)), &stopped))
	first, steps := d.run()
	if stopped.State != "interrupted" || first.Job.State != "interrupted" || len(steps) == 0 || steps[len(steps)-1] < stopped.Steps-1 {
		t.Errorf("stopped: %+v; the run is %s, with %d steps", stopped, first.Job.State, len(steps))
	}
	if files := d.glob("kept/*/*.safetensors"); len(files) != 1 || len(d.glob("kept/*/workers"))+len(d.glob("tmp/*")) > 0 {
		t.Errorf("want one checkpoint and no cluster: %v %v", d.glob("kept/*/*"), d.glob("tmp/*"))
	}

	d.train("--unfinished").ends(0, fmt.Sprintf("unfinished: %d of %d steps", stopped.Steps, deskSteps))
	d.start("predict", "rows-unfinished.safetensors", "--job", "job.yaml", "--limit", "1").ends(0)
	d.start("verify", "rows-unfinished.safetensors").ends(2, fmt.Sprintf("unfinished model: it was saved after step %d", stopped.Steps))
	d.train("--runs", "none", "--set", fmt.Sprint("steps=", stopped.Steps), "--set", "epochs=null", "--checkpoint-dir", "none", "--out", "short").ends(0)
	tensors := func(name string) string { // without the header
		text := readFile(t, d.path(name))
		return text[len(text)-4*(3*192+193*192+193):]
	}
	if tensors("short") != tensors("rows-unfinished.safetensors") {
		t.Error("the unfinished model is not that of a job with as many steps")
	}

	continues := `continuing the interrupted training from step \d+ of ` + strconv.Itoa(deskSteps)
	d.train("--workers", "3").saving().signal(syscall.SIGKILL).ends(-1, fmt.Sprintf("from step %d of", stopped.Steps))
	c := d.train("--workers", "2")
	(&cluster{t: t}).until("the removal of what the kill left", func() bool { return strings.Contains(readFile(t, c.log), "continuing") })
	if c.saving(); len(d.glob("tmp/*")) != 1 {
		t.Errorf("the killed cluster is left: %v", d.glob("tmp/*"))
	}
	c.signal(syscall.SIGSTOP).children("--id", syscall.SIGKILL).signal(syscall.SIGKILL).ends(-1, continues) // a reboot
	noError(t, errors.Join(os.RemoveAll(d.path("tmp")), os.Mkdir(d.path("tmp"), 0o755)))

	c = d.train("--workers", "2").saving().children("worker", syscall.SIGSTOP).signal(syscall.SIGINT) // a step without end
	(&cluster{t: t}).until("the first Ctrl-C", func() bool { return strings.Contains(readFile(t, c.log), "another Ctrl-C") })
	c.signal(syscall.SIGINT).ends(130, continues, "is saved")

	d.train("--json", "--out", "got").ends(0, continues, `"continued_from":\d+`, "!warning")
	d.same("got", "want")
	if left := append(d.glob("kept/*"), d.glob("tmp/*")...); len(left) > 0 {
		t.Errorf("left after success: %v", left)
	}
	last, all := d.run()
	if last.Job.State != "succeeded" || len(last.Job.History) != deskEpochs || !last.Job.SubmittedAt.Equal(*first.Job.SubmittedAt) ||
		len(last.Events) <= len(first.Events) || all[0] != 1 || all[len(all)-1] != deskSteps {
		t.Errorf("the run has steps %d to %d: %+v", all[0], all[len(all)-1], last)
	}
}

func TestChangedTrainingDoesNotContinue(t *testing.T) {
	tier.From(t, tier.All)
	d := newDesk(t)
	d.train("--set", "epochs=1", "--out", "a").ends(0)
	d.train("--set", "epochs=1", "--set", "seed=2", "--out", "b").ends(0)
	d.write("start.safetensors", readFile(t, d.path("a")))
	start := []string{"--set", "start.weights=start.safetensors", "--runs", "none"}
	changed := func(what string) []string {
		return []string{"!continuing", "starting from the beginning.*" + what}
	}
	d.train(start...).interrupted("!starting from the beginning")
	d.train(append(start, "--set", "seed=3")...).interrupted(changed("seed")...)
	d.write("start.safetensors", readFile(t, d.path("b")))
	d.train(start...).interrupted(changed("start.weights")...)
	rows := readFile(t, d.path("rows.csv"))
	d.write("rows.csv", strings.Replace(rows, "\n0,0,0\n", "\n0,0,1\n", 1))
	d.train(append(start, "--unfinished")...).ends(2, "no interrupted training of this job")
	d.train(start...).interrupted(changed("data.train: rows.csv")...)

	d.write("rows.csv", rows)
	d.train(start...).interrupted("continuing", "!warning")
	d.train(append(start, "--fresh")...).interrupted("!continuing")
	if kept := d.glob("kept/*"); len(kept) != 4 {
		t.Errorf("want one folder for each of four jobs: %v", kept)
	}
}

// In a pipeline, Ctrl-C also ends the program that reads the output.
func TestInterruptedInAPipeline(t *testing.T) {
	d := newDesk(t)
	r, w, err := os.Pipe()
	noError(t, err)
	c := d.startWith(func(c *exec.Cmd) { c.Stderr = w }, "train", "job.yaml", "--workers", "1").saving()
	noError(t, errors.Join(r.Close(), w.Close()))
	c.signal(syscall.SIGINT).ends(130)
	if len(d.glob("kept/*/*.safetensors")) != 1 || len(d.glob("tmp/*")) > 0 {
		t.Errorf("want one checkpoint and no cluster: %v %v", d.glob("kept/*/*"), d.glob("tmp/*"))
	}
}

func TestSimultaneousTrainings(t *testing.T) {
	tier.From(t, tier.All)
	d := newDesk(t)
	table := []string{"train", "rows.csv", "--target", "y", "--workers", "1", "--set", "epochs=20", "--set", "checkpoint.every=20"}
	d.start(table...).interrupted()
	first := d.start(append(table, "--out", "first")...).saving().signal(syscall.SIGSTOP)
	d.start(append(table, "--out", "second")...).ends(0, "another process is training the same job", "!continuing")
	first.signal(syscall.SIGCONT).ends(0, "continuing", "!warning")
	d.same("first", "second")
	if left := d.glob("kept/*"); len(left) > 0 {
		t.Errorf("left after success: %v", left)
	}
}

func TestTrainingWithoutAFolderForCheckpoints(t *testing.T) {
	d := newDesk(t)
	d.train("--set", "epochs=1", "--checkpoint-dir", "rows.csv/kept").ends(0, "warning: this training cannot be continued")
	d.start("demo", "--workers", "1", "--set", "epochs=1", "--json").ends(0)
	d.start("verify", "rows.safetensors", "--workers", "1").ends(0)
	if kept := d.glob("kept"); len(kept) > 0 {
		t.Error("demo or verify has kept checkpoints")
	}
}

// Changes that leave the finished steps alone continue. After another change,
// the command of the message does.
func TestChangedTrainingContinues(t *testing.T) {
	tier.From(t, tier.All)
	d := newDesk(t)
	longer := []string{"--set", fmt.Sprint("epochs=", deskEpochs+2), "--set", "priority=1", "--set", "workers.min=3"}
	d.train("--set", longer[1], "--runs", "none", "--out", "want").ends(0)
	d.train().interrupted()
	out := d.train("--set", "schedule=cosine", "--runs", "none").interrupted("!continuing", "step 2 would now have a different learning rate", "start.weights=")
	command := regexp.MustCompile("`lockstep (train [^`]*)`").FindStringSubmatch(out)[1]
	d.start(append(strings.Fields(command), "--workers", "1")...).interrupted("continuing", "!warning")
	d.train(longer...).interrupted(`changed \(epochs, priority, workers.min\), but that does not affect the finished steps`, fmt.Sprint(`continuing.* of `, deskSteps+300), "!warning")
	d.train(append(longer, "--workers", "2", "--out", "got")...).ends(0, "continuing", "workers.min is 3; training on 2 workers", "!warning")
	d.same("got", "want")
}

// A job that needs a worker which has died gets it back once. Then the command ends, and keeps the checkpoint.
func TestTrainingDoesNotWaitForDeadWorkers(t *testing.T) {
	d := newDesk(t)
	d.train("--set", "workers.min=2", "--set", "arithmetic=fast").ends(2, "use --workers 2, or `--set workers.min=1`")
	c := d.train("--workers", "2", "--set", "workers.min=2", "--set", "epochs=100000").saving().children("w2", syscall.SIGKILL)
	(&cluster{t: t}).until("the restart", func() bool { return strings.Contains(readFile(t, c.log), "restarting w2") })
	c.children("w2", syscall.SIGKILL).ends(1, "only 1 of 2 are running", "is saved")
}

// Only a small state has a checkpoint of its last step. A large one is not lost either.
func TestInterruptedWhileTheModelIsWritten(t *testing.T) {
	d := newDesk(t)
	for _, c := range []struct{ width, says string }{{"200", `step 2 of 2 is saved`}, {"2000", `already finished.*\s+the model is still in (\S+);`}} {
		args := []string{"--set=checkpoint.every=0", "--set=epochs=1", "--set=steps=2", "--set=model=[dense: 200, dense: " + c.width + ", dense: " + c.width + ", dense: 1]"}
		pipe := d.path("pipe" + c.width)
		noError(t, syscall.Mkfifo(pipe, 0o600))
		writing := d.train(append(args, "--out", pipe)...)
		reader, err := os.Open(pipe)
		noError(t, err)
		_, err = reader.Read(make([]byte, 1))
		noError(t, err)

		writing.signal(syscall.SIGINT)
		go io.Copy(io.Discard, iotest.OneByteReader(reader)) // too slowly to finish
		out := writing.ends(130, c.says)
		noError(t, reader.Close())
		if kept := regexp.MustCompile(c.says).FindStringSubmatch(out); len(kept) > 1 {
			d.train(append(args, "--out", "whole.safetensors")...).ends(0)
			if readFile(t, kept[1]) != readFile(t, d.path("whole.safetensors")) {
				t.Errorf("%s is not the model", kept[1])
			}
		}
	}
}

func TestModelIsWrittenToAPipe(t *testing.T) {
	d := newDesk(t)
	noError(t, syscall.Mkfifo(d.path("pipe"), 0o600))
	writing := d.train("--set=epochs=1", "--set=steps=2", "--out=pipe")
	sum := sha256.Sum256([]byte(readFile(t, d.path("pipe"))))
	writing.ends(0, fmt.Sprintf("weights sha256:%x", sum))
}
