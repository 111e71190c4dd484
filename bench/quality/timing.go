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
)

// These are the kinds of measurements, as stored in cell.Program.
const (
	whole = "lockstep on whole cores"
	// ends is the measurement of lockstep's overhead before and after training.
	ends = "start and delivery"
	// localEnds is like ends, but for a single worker whose link to the coordinator is unlimited, as on one machine.
	localEnds = "start and delivery without a link"
)

// cell identifies one measurement of the benchmark.
type cell struct {
	// Job is the name of the task.
	Job     string `json:"job"`
	Program string `json:"program"`
	Workers int    `json:"workers"`
	// Release is the release of the program. It is set only for start and delivery.
	Release string `json:"release,omitempty"`
}

// timing is one measurement on the emulated cluster. Its times have been converted to seconds on the real machines that
// are being emulated.
type timing struct {
	cell
	About string `json:"about"`
	Steps int    `json:"steps"` // Steps is the length of the shortened job.
	// Step is the median time of a step after the warm-up.
	Step float64 `json:"step"`
	// These are the time that a worker waits for the all-reduce, and the bytes that it sends, in a median step.
	Waiting float64 `json:"waiting,omitempty"`
	Bytes   float64 `json:"bytes,omitempty"`
	// Start is the time from the submission to the first step. Delivery is the time from the last evaluation until the
	// job has succeeded.
	Start    float64 `json:"start,omitempty"`
	Delivery float64 `json:"delivery,omitempty"`
	// These are set only for localEnds, whose Start begins when the job is queued. Submit is the time until then, on
	// two cores. DataFactor is how many times larger the simulated dataset is, and ModelBytes is the size of the
	// pretrained model's files. Upload is the part of Submit in which the client hashes and sends those files, and
	// Download is the part of Start in which the worker receives them.
	Submit     float64 `json:"submit,omitempty"`
	DataFactor float64 `json:"data_factor,omitempty"`
	ModelBytes float64 `json:"model_bytes,omitempty"`
	Upload     float64 `json:"upload,omitempty"`
	Download   float64 `json:"download,omitempty"`

	SHA256 string  `json:"weights_sha256,omitempty"` // SHA256 is the hash of the shortened job's model.
	Quota  float64 `json:"quota"`
	CPU    string  `json:"cpu"`
	Commit string  `json:"commit"`

	spread float64 // spread is the relative standard deviation of a worker's computing time, if there are two workers.
	runs   int     // runs is the number of runs over which the medians were taken.
}

// measurements returns the fields that differ between runs.
func (t *timing) measurements() []*float64 {
	return []*float64{&t.Step, &t.Waiting, &t.Bytes, &t.Start, &t.Delivery, &t.Submit, &t.Upload, &t.Download}
}

// timings holds the measurements from a JSON Lines file. If a measurement was repeated, it uses only the runs with the
// same commit, CPU and number of steps as the latest run. If the latest run had uncommitted code, it uses only that
// run.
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

// median returns a copy of t in which each value is the median over all runs of the same measurement.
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

// add stores a timing and appends it to the file.
func (k *timings) add(t timing) error {
	k.put(t)
	return appendLine(k.file, t)
}

// localEnds returns the median start and delivery of a task on one machine. It prefers the given release, and otherwise
// takes the one that was measured last.
func (k *timings) localEnds(task, release string) (local timing, found bool) {
	for _, t := range k.all {
		if t.Job == task && t.Program == localEnds && (!found || t.Release == release || local.Release != release) {
			local, found = k.median(t), true
		}
	}
	return local, found
}
