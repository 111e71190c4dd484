//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// This file has the parts of the subcommand server that run whole jobs.

// trained is the result of one `lockstep train`.
type trained struct {
	seconds float64
	Workers int
	SHA256  string `json:"weights_sha256"`
}

// train runs `lockstep train` with empty caches. The command line starts with the given words, which end with the program.
func train(ctx context.Context, program, env []string, args ...string) (t trained, err error) {
	dir, err := tempDir()
	if err != nil {
		return t, err
	}
	defer os.RemoveAll(dir)

	own := []string{"train", "--json", "--out", filepath.Join(dir, "model.safetensors"), "--runs", filepath.Join(dir, "runs"), "--checkpoint-dir", filepath.Join(dir, "checkpoints")}
	cmd := exec.CommandContext(ctx, program[0], slices.Concat(program[1:], own, args)...)
	cmd.Env = slices.Concat(cmd.Environ(), env, []string{"LOCKSTEP_DATA_CACHE=" + filepath.Join(dir, "data")})
	r, err := measure(cmd, &t)
	t.seconds = r.Exit
	return t, err
}

// measureTable times the one-line job for a small table on more and more cores. It should not get slower.
func (s server) measureTable(ctx context.Context, w io.Writer) error {
	rows := 5000
	if s.small {
		rows = 300
	}
	root, err := customerSource().prepare(ctx, rows, 0)
	if err != nil {
		return err
	}

	s.writeBuilds(w)
	fmt.Fprintf(w, "\n`lockstep train customers.csv --target churn` on %d generated rows, confined to some cores.\n\n| cores | whole job, s | workers |\n|---:|---:|---:|\n", rows)
	cores := physicalCores()
	for _, n := range slices.Compact([]int{1, min(2, len(cores)), min(4, len(cores)), len(cores)}) {
		var seconds, workers []float64
		for _, program := range s.programs() {
			t, err := train(ctx, append(onCPUs(slices.Concat(cores[:n]...)), program), nil, filepath.Join(root, "customers.csv"), "--target", "churn")
			if err != nil {
				return err
			}
			seconds, workers = append(seconds, t.seconds), append(workers, float64(t.Workers))
		}
		fmt.Fprintf(w, "| %d | %s | %s |\n", n, cells(seconds, func(_ int, x float64) string { return digits(x) }), cells(workers, func(_ int, x float64) string { return fmt.Sprint(x) }))
	}
	return nil
}

// customerSource generates a table of ten numbers and two categories, on which the column churn depends with some noise.
func customerSource() source {
	return source{"customers", "customers.csv", func(_ context.Context, path, _ string, rows, _ int) error {
		random, table := rand.New(rand.NewPCG(1, 4)), []byte("a,b,c,d,e,f,g,h,i,j,plan,region,churn\n")
		for range rows {
			var x [10]float64
			for i := range x {
				x[i] = random.NormFloat64()
				table = fmt.Appendf(table, "%.3f,", x[i])
			}
			plan := random.IntN(4)
			risk := float64(x[0]*x[1]) + math.Abs(x[2]) - x[3] + float64(plan-2) + random.NormFloat64()
			table = fmt.Appendf(table, "plan %d,region %d,%t\n", plan, random.IntN(12), risk > 0)
		}
		return os.WriteFile(path, table, 0o644)
	}}
}

// cluster is one way to run a job on this machine.
type cluster struct {
	workers, threads int
	env              []string
}

// clusters returns ways to run a job that differ in their workers, their threads and their instructions.
func clusters() []cluster {
	cpus := runtime.NumCPU()
	all := []cluster{{workers: 1, threads: cpus}, {workers: 1, threads: 3}, {workers: 3, threads: max(cpus/3, 1)}, {workers: min(cpus, 8), threads: 1}}
	if hasAMX() {
		all = append(all, cluster{1, cpus, []string{"LOCKSTEP_AMX=off"}})
	}
	if isas := tensor.ISAs(); len(isas) > 2 { // The portable kernels are too slow for these networks.
		all = append(all, cluster{1, cpus, []string{"LOCKSTEP_ISA=" + isas[1]}})
	}
	return all
}

// checkHashes trains a transformer and a convolutional network in mixed precision on each kind of cluster, and fails if
// the models differ.
func (s server) checkHashes(ctx context.Context, w io.Writer) (failed error) {
	fmt.Fprint(w, "\n| network | workers | threads of each | environment | hash |\n|---|---:|---:|---|---|\n")
	for _, n := range s.choose("minilm", "resnet18") {
		t, err := newTask(ctx, n, n.oneEpoch(3))
		if err != nil {
			return err
		}

		var hashes []string
		for _, c := range clusters() {
			done, err := train(ctx, []string{s.newest()}, c.env, append(t.jobArgs(setMixed), "--workers", fmt.Sprint(c.workers), "--threads", fmt.Sprint(c.threads))...)
			if err != nil {
				return err
			}
			hashes = append(hashes, done.SHA256)
			fmt.Fprintf(w, "| %s | %d | %d | %s | %.16s |\n", n.title, done.Workers, c.threads, strings.Join(c.env, " "), done.SHA256)
		}
		if len(slices.Compact(hashes)) > 1 || hashes[0] == "" {
			failed = errors.Join(failed, fmt.Errorf("the models of %s differ, which is a bug in lockstep or a fault of this machine", n.name))
		}
	}
	return failed
}
