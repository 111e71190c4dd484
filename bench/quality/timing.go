//go:build linux

package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// The programs that are timed.
const (
	lockstep = "lockstep"
	ddp      = "ddp"
)

// cell names a measurement.
type cell struct {
	Job     string `json:"job"` // as in result
	Program string `json:"program"`
	Workers int    `json:"workers"`
	Hook    string `json:"hook,omitempty"` // of ddp
}

// timing is a measurement on the test bed. Its times are seconds of the machines that the test bed stands for.
type timing struct {
	cell
	About string `json:"about"`
	Steps int    `json:"steps"` // of the sample
	// Step is the median steady step. It is the only time of ddp.
	Step float64 `json:"step"`
	// In that step, a worker waits for the ring, the ring is busy, and the worker sends bytes.
	Waiting float64 `json:"waiting,omitempty"`
	Ring    float64 `json:"ring,omitempty"`
	Bytes   float64 `json:"bytes,omitempty"`
	// Start is from submitting to the first step, WarmUp what the first steps take longer than others, Evaluation
	// all evaluations of the whole job, and Delivery from the last of them to the job's success.
	Start      float64 `json:"start,omitempty"`
	WarmUp     float64 `json:"warm_up,omitempty"`
	Evaluation float64 `json:"evaluation,omitempty"`
	Delivery   float64 `json:"delivery,omitempty"`
	// ThreadLoss, Alone and RingCPU, the CPU time of a step's all-reduce, are measured apart: see serial.go and bench.RingSecondsPerByte.
	ThreadLoss float64 `json:"thread_loss,omitempty"`
	Alone      float64 `json:"alone,omitempty"`
	RingCPU    float64 `json:"ring_cpu,omitempty"`

	SHA256  string  `json:"weights_sha256,omitempty"` // of the sample
	Quota   float64 `json:"quota"`
	Version string  `json:"version,omitempty"` // of PyTorch
	CPU     string  `json:"cpu"`
	Commit  string  `json:"commit"`

	runs int // of which it has the medians
}

// measurements returns the fields that differ between runs.
func (t *timing) measurements() []*float64 {
	return []*float64{&t.Step, &t.Waiting, &t.Ring, &t.Bytes, &t.Start, &t.WarmUp, &t.Evaluation, &t.Delivery, &t.ThreadLoss, &t.Alone, &t.RingCPU}
}

// compute returns the time for which a worker computes in a step, with the serial code.
func (t timing) compute() float64 { return float64((t.Step - t.Waiting) * t.ThreadLoss) }

// slowdown returns how many times as long a worker computes on the test bed as on a whole core without a ring.
func (t timing) slowdown() float64 { return (t.Step - t.Waiting) / t.Alone }

// step returns the time of a step, with the serial code. The ring counts as one thread: its CPU time is added as
// far as the ring does not overlap with computing, and at least as far as that thread is slower than the link.
func (t timing) step(cores int) float64 {
	if t.Workers == 1 {
		return t.compute() + t.Waiting
	}
	exposed := min(1, t.Waiting/t.Ring) * t.RingCPU * (1 - 1/float64(cores))
	return t.compute() + t.Waiting + max(exposed, t.RingCPU-t.Ring)
}

// seconds returns the time of a whole job of some steps, from submitting to success. A fraction of the steps is
// verified, and on several workers the first and the last; those are computed twice.
func (t timing) seconds(steps int, verify float64, cores int) float64 {
	verified := float64(float64(steps) * verify)
	if t.Workers > 1 && verify > 0 {
		verified += 2
	}
	return t.Start + t.WarmUp + float64(float64(steps)*t.step(cores)) + float64(verified*t.compute()) + float64(t.Evaluation*t.ThreadLoss) + t.Delivery
}

// utilization returns the fraction of the link that a worker fills while its ring is busy.
func (t timing) utilization() float64 { return 8 * t.Bytes / t.Ring / linkRate }

// timings are those in a file of JSON lines. Of several for one cell, those count that have the commit, CPU and steps of the last.
// Of uncommitted code, only the last counts.
type timings struct {
	file string
	all  []timing
}

func readTimings(file string) (*timings, error) {
	kept := &timings{file: file}
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return kept, nil
	}
	for line := range bytes.Lines(text) {
		var t timing
		if err := json.Unmarshal(line, &t); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		kept.put(t)
	}
	return kept, err
}

func (k *timings) put(t timing) {
	unknownCode := t.Commit == "unknown" || strings.HasSuffix(t.Commit, "uncommitted changes")
	outdated := func(old timing) bool {
		return old.cell == t.cell && (unknownCode || old.Commit != t.Commit || old.CPU != t.CPU || old.Steps != t.Steps)
	}
	k.all = append(slices.DeleteFunc(k.all, outdated), t)
}

// median returns t with the median of each measurement over the runs of its cell.
func (k *timings) median(t timing) timing {
	runs := slices.DeleteFunc(slices.Clone(k.all), func(other timing) bool { return other.cell != t.cell })
	for i, field := range t.measurements() {
		var values []float64
		for _, run := range runs {
			values = append(values, *run.measurements()[i])
		}
		*field = bench.Median(values)
	}
	t.runs = len(runs)
	return t
}

// add keeps a timing. It reports an error, afterwards, if another number of workers has trained another model.
func (k *timings) add(t timing) error {
	k.put(t)
	f, err := os.OpenFile(k.file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(t), f.Close(), k.checkHash(t))
}

func (k *timings) checkHash(t timing) error {
	for _, other := range k.all {
		if other.Job == t.Job && other.Program == t.Program && other.Steps == t.Steps && other.SHA256 != t.SHA256 {
			return fmt.Errorf("%s: the model of %d workers has the hash %.12s, and that of %d has %.12s", t.About, t.Workers, t.SHA256, other.Workers, other.SHA256)
		}
	}
	return nil
}

// best returns the median timing of a plan on some workers, with the fastest hook.
func (k *timings) best(j *prepare.Job, program string, workers int) (best timing, found bool) {
	job := jobKey(j)
	for _, t := range k.all {
		if t.Job != job || t.Program != program || t.Workers != workers {
			continue
		}
		if t = k.median(t); !found || t.Step < best.Step {
			best, found = t, true
		}
	}
	return best, found
}

func jobKey(j *prepare.Job) string {
	_, key, _ := seeded(j, 1) // newSample reports what is wrong
	return key
}
