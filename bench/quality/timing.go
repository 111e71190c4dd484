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
	whole    = "lockstep on whole cores"
	ends     = "start and delivery" // of lockstep; its job is the name of a task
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
	// In that step, a worker waits for the ring and sends bytes.
	Waiting float64 `json:"waiting,omitempty"`
	Bytes   float64 `json:"bytes,omitempty"`
	// Start is from submitting to the first step, and Delivery from the last evaluation to the job's success.
	Start    float64 `json:"start,omitempty"`
	Delivery float64 `json:"delivery,omitempty"`

	SHA256  string  `json:"weights_sha256,omitempty"` // of the sample
	Quota   float64 `json:"quota"`
	Version string  `json:"version,omitempty"` // of PyTorch
	CPU     string  `json:"cpu"`
	Commit  string  `json:"commit"`

	runs int // of which it has the medians
}

// measurements returns the fields that differ between runs.
func (t *timing) measurements() []*float64 {
	return []*float64{&t.Step, &t.Waiting, &t.Bytes, &t.Start, &t.Delivery}
}

// timings are those in a file of JSON lines. Of several for one cell, those count that have the commit, CPU and steps of the last.
// Of uncommitted code, only the last counts.
type timings struct {
	file string
	all  []timing
}

func readTimings(file string) (*timings, error) {
	kept := &timings{file: file}
	all, err := readLines[timing](file)
	for _, t := range all {
		kept.put(t)
	}
	return kept, err
}

// readLines reads a file of JSON lines, which need not exist.
func readLines[T any](file string) (all []T, err error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for line := range bytes.Lines(text) {
		var one T
		if err := json.Unmarshal(line, &one); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		all = append(all, one)
	}
	return all, err
}

func appendLine(file string, value any) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(json.NewEncoder(f).Encode(value), f.Close())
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
	return errors.Join(appendLine(k.file, t), k.checkHash(t))
}

func (k *timings) checkHash(t timing) error {
	for _, other := range k.all {
		if other.Job == t.Job && other.Program == t.Program && t.Program != ends && other.Steps == t.Steps && other.SHA256 != t.SHA256 {
			return fmt.Errorf("%s: the model of %d workers has the hash %.12s, and that of %d has %.12s", t.About, t.Workers, t.SHA256, other.Workers, other.SHA256)
		}
	}
	return nil
}

// best returns the median timing of a job on some workers, with the fastest hook.
func (k *timings) best(job, program string, workers int) (best timing, found bool) {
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
