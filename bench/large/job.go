//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// jobArgs returns the arguments of train and submit that run n. The last step is not timed, because
// several workers always verify it.
func (n network) jobArgs(data string) []string {
	args := []string{n.path(), "--data-root", data, "--set", fmt.Sprint("steps=", n.warmUp+n.steps+1)}
	for _, set := range n.sets {
		args = append(args, "--set", set)
	}
	return args
}

// trainJob runs `lockstep train` with default settings. It returns the records per second after the
// warm-up, and the peak memory of all processes in bytes.
func (s *setup) trainJob(ctx context.Context, n network) (rate, memory float64, err error) {
	dir, err := os.MkdirTemp("", "lockstep-bench-")
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(dir)
	trace := filepath.Join(dir, "trace.json")
	args := append([]string{"train", "--runs", "none", "--trace", trace, "--out", filepath.Join(dir, "model")}, n.jobArgs(s.data)...)
	if s.threads > 0 {
		args = append(args, "--workers", "1", "--threads", fmt.Sprint(s.threads))
	}
	cmd := exec.CommandContext(ctx, s.lockstep, args...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	if memory, err = runWatched(cmd); err != nil {
		return 0, 0, fmt.Errorf("%s: %w\n%s", cmd, err, &output)
	}
	rate, err = n.rateIn(trace)
	return rate, memory, err
}

// rateIn returns the records per second in a trace: from the first step after the warm-up to the
// last step, with everything that happened in between.
func (n network) rateIn(path string) (float64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	var trace struct {
		TraceEvents []struct {
			Ts   float64 // microseconds
			Pid  int
			Args struct{ Step int }
		}
	}
	if err := json.Unmarshal(text, &trace); err != nil {
		return 0, err
	}
	var begins, ends []float64
	for _, e := range trace.TraceEvents {
		if e.Pid == 1 && e.Args.Step == n.warmUp+1 {
			begins = append(begins, e.Ts)
		}
		if e.Pid == 1 && e.Args.Step == n.warmUp+n.steps+1 {
			ends = append(ends, e.Ts)
		}
	}
	if len(begins) == 0 || len(ends) == 0 {
		return 0, fmt.Errorf("the trace of %s lacks steps", n.name)
	}
	return float64(n.steps*n.batch) * 1e6 / (slices.Min(ends) - slices.Min(begins)), nil
}
