//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/bench/table"
)

// This file has the parts of the subcommand server that time the steps of one machine.

// stepTimer times the steps of one network, in lockstep and in PyTorch.
type stepTimer struct {
	task
	peer    *residentPeer // peer is nil if PyTorch is left out.
	setting setting       // setting is PyTorch's fastest setting on all cores.
	timed   window        // timed is the range of steps that was timed in lockstep's latest run.
}

// eachTimer prepares a short job for each network, and passes it to measure. It continues after a failure.
func (s server) eachTimer(ctx context.Context, chosen []network, withPeer bool, measure func(*stepTimer) error) (failed error) {
	var peer *residentPeer
	for _, n := range chosen {
		var err error
		if withPeer && !s.alone && peer == nil {
			if peer, err = startPeer(ctx, []string{s.python}); err != nil {
				return err
			}
			defer peer.close()
		}
		if err := s.withTimer(ctx, n, peer, measure); err != nil {
			failed, peer = errors.Join(failed, fmt.Errorf("%s: %w", n.name, err)), nil // A failed job ends PyTorch's process.
		}
	}
	return failed
}

func (s server) withTimer(ctx context.Context, n network, peer *residentPeer, measure func(*stepTimer) error) (err error) {
	steps := minSteps
	if s.small {
		steps = 5
	}
	t := &stepTimer{peer: peer}
	if t.task, err = newTask(ctx, n, n.oneEpoch(steps)); err != nil {
		return err
	}
	if err := (&setup{lockstep: s.newest()}).validate(ctx, &t.task); err != nil {
		return err
	}
	if peer == nil {
		return measure(t)
	}

	dir, err := tempDir()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if t.start, err = newStart(ctx, t.task, dir); err != nil {
		return err
	}
	var tried trial
	if err := peer.run(t.peerArgs(len(physicalCores()), "--trial"), &tried); err != nil {
		return err
	}
	_, t.setting = tried.fastest()
	return measure(t)
}

// ours returns the mean seconds of a steady step of `lockstep train`.
func (t *stepTimer) ours(ctx context.Context, build setup, sets ...string) (float64, error) {
	r, err := build.runLockstep(ctx, t.task, sets...)
	t.timed = r.timed
	return float64(t.batch) / r.Rate, err
}

// theirs returns the mean seconds of the same steps in PyTorch, or 0 if PyTorch is left out. If threads is 0, the faster
// of one thread per core and one per logical CPU counts.
func (t *stepTimer) theirs(threads int) (best float64, err error) {
	if t.peer == nil {
		return 0, nil
	}
	for _, n := range slices.Compact([]int{cmp.Or(threads, len(physicalCores())), cmp.Or(threads, runtime.NumCPU())}) {
		var report peerReport
		if err := t.peer.run(t.peerArgs(n, t.setting.flag()), &report); err != nil {
			return 0, err
		}
		err := errors.Join(t.check("PyTorch", report.Work), t.checkTokens(report.Tokens), t.checkFirstLoss(report.FirstLoss, t.setting == bfloat16))
		if err != nil {
			return 0, err
		}
		seconds := float64(t.batch) / t.timed.rate(t.batch, report.StepSeconds)
		best = min(cmp.Or(best, seconds), seconds)
	}
	return best, nil
}

// both times every build of lockstep and then PyTorch, with the given number of threads, or with nothing set if it is 0.
func (s server) both(ctx context.Context, t *stepTimer, threads int) (ours []float64, theirs float64, err error) {
	for _, program := range s.programs() {
		seconds, err := t.ours(ctx, setup{lockstep: program, threads: threads})
		if err != nil {
			return nil, 0, err
		}
		ours = append(ours, seconds)
	}
	theirs, err = t.theirs(threads)
	return ours, theirs, err
}

// cells formats one value for each build of lockstep, as the content of one table cell.
func cells(values []float64, format func(i int, value float64) string) string {
	var texts []string
	for i, value := range values {
		texts = append(texts, format(i, value))
	}
	return strings.Join(texts, " / ")
}

func milliseconds(_ int, seconds float64) string { return digits(1e3 * seconds) }

func (s server) writeBuilds(w io.Writer) {
	if programs := s.programs(); len(programs) > 1 {
		fmt.Fprintf(w, "\nCells with several values are for %s.\n", strings.Join(programs, " / "))
	}
}

// measureSteps compares the README's networks with PyTorch, with nothing set.
func (s server) measureSteps(ctx context.Context, w io.Writer) error {
	s.writeBuilds(w)
	fmt.Fprint(w, "\n| network | batch | lockstep's precision | lockstep, ms | PyTorch's fastest setting | PyTorch, ms | **ratio** |\n|---|---:|---|---:|---|---:|---:|\n")
	return s.eachTimer(ctx, s.choose(readmeNetworks()...), true, func(t *stepTimer) error {
		ours, theirs, err := s.both(ctx, t, 0)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "| %s | %d | %s | %s | %s | %s | %s |\n", t.title, t.batch, result{MixedByDefault: t.mixedByDefault}.precision(), cells(ours, milliseconds),
			t.peerSetting(), digits(1e3*theirs), cells(ours, func(_ int, seconds float64) string { return ratio(theirs, seconds) }))
		return nil
	})
}

func (t *stepTimer) peerSetting() string {
	if t.peer == nil {
		return "–"
	}
	return t.setting.String()
}

// measureCores shows how much faster a step is on four and on all cores than on one.
func (s server) measureCores(ctx context.Context, w io.Writer) error {
	s.writeBuilds(w)
	fmt.Fprint(w, "\n| network | threads | lockstep, ms | **its speedup** | PyTorch, ms | its speedup | ratio |\n|---|---:|---:|---:|---:|---:|---:|\n")
	return s.eachTimer(ctx, s.choose("distilbert", "minilm", "resnet18"), true, func(t *stepTimer) error {
		var oursOnOne []float64
		var theirsOnOne float64
		for _, threads := range []int{1, 4, 0} {
			if threads >= len(physicalCores()) {
				continue
			}
			ours, theirs, err := s.both(ctx, t, threads)
			if err != nil {
				return err
			}
			if oursOnOne == nil {
				oursOnOne, theirsOnOne = ours, theirs
			}
			fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s | %s |\n", t.title, map[int]string{1: "1", 4: "4", 0: "not set"}[threads], cells(ours, milliseconds),
				cells(ours, func(i int, seconds float64) string { return ratio(oursOnOne[i], seconds) }), digits(1e3*theirs), ratio(theirsOnOne, theirs),
				cells(ours, func(_ int, seconds float64) string { return ratio(theirs, seconds) }))
		}
		return nil
	})
}

func hasAMX() bool { return slices.Contains(strings.Fields(table.CPUInfo("flags")), "amx_int8") }

// measureKernels compares float32 with int8 products, and on a CPU with AMX also AMX with VNNI.
func (s server) measureKernels(ctx context.Context, w io.Writer) error {
	fmt.Fprint(w, "\nSteps on all cores, in ms.\n\n| network | float32 | int8 without AMX | int8 with AMX | **int8 over float32** | **AMX over VNNI** |\n|---|---:|---:|---:|---:|---:|\n")
	return s.eachTimer(ctx, s.choose("distilbert", "smollm2", "resnet18", "resnet50", "convnext"), false, func(t *stepTimer) error {
		inFloat32, err := t.ours(ctx, setup{lockstep: s.newest()}, setFloat32)
		if err != nil {
			return err
		}
		without, err := t.ours(ctx, setup{lockstep: s.newest(), env: []string{"LOCKSTEP_AMX=off"}}, setMixed)
		var with float64
		if err == nil && hasAMX() {
			with, err = t.ours(ctx, setup{lockstep: s.newest(), env: []string{"LOCKSTEP_AMX=on"}}, setMixed)
		}
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %s | %s |\n", t.title, digits(1e3*inFloat32), digits(1e3*without), digits(1e3*with),
			ratio(inFloat32, cmp.Or(with, without)), ratio(without, with))
		return nil
	})
}
