//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestJobFilesAgreeWithTheTable(t *testing.T) {
	t.Chdir("../..")
	for _, n := range append(networks(), withoutPeer()...) {
		text, err := os.ReadFile(n.path())
		if err != nil {
			t.Fatal(err)
		}
		spec, err := job.Reader{}.Decode(n.path(), text, task{network: n, work: n.plan(time.Minute)}.overrides())
		if err != nil {
			t.Fatal(err)
		}
		if spec.GlobalBatch != n.batch {
			t.Errorf("%s: the job file has a batch of %d, the table of %d", n.name, spec.GlobalBatch, n.batch)
		}
	}
}

func TestPlansHaveWholeEpochs(t *testing.T) {
	for _, n := range networks() {
		for _, length := range []time.Duration{0, 25 * time.Second, 3 * time.Minute, time.Hour} {
			if w := n.plan(length); w.Steps*n.batch != w.Epochs*w.Records || w.warmUp() < 1 || w.warmUp() >= w.Steps {
				t.Errorf("%s for %v: %+v with a warm-up of %d", n.name, length, w, w.warmUp())
			}
		}
	}
}

func TestComparedJobsHaveTenSteadySteps(t *testing.T) {
	for _, n := range networks() {
		for length := time.Duration(0); length < 5*time.Minute; length += time.Second {
			if w := n.steadyPlan(length); w.Steps*n.batch != w.Epochs*w.Records || w.Steps-w.warmUp()-1 < 10 {
				t.Fatalf("%s for %v: %+v with a warm-up of %d", n.name, length, w, w.warmUp())
			}
		}
	}
}

func TestMedianSecondsIgnoresASlowStep(t *testing.T) {
	var spans []span
	for step, seconds := range []float64{9, 1, 2, 50, 9} {
		for _, name := range []string{"forward", "update", "evaluation"} {
			s := span{Name: name, Dur: seconds * 1e6, Pid: 1, Tid: 1}
			s.Args.Step = step
			spans = append(spans, s)
		}
	}
	if got := medianSeconds(spans, window{1, 3}, "forward", "update"); got != 4 {
		t.Errorf("%v seconds, want 4", got)
	}
}

func TestSteadySteps(t *testing.T) {
	var spans []span
	now := 0.0
	add := func(name string, step int, seconds float64) {
		s := span{Name: name, Ts: now, Dur: seconds * 1e6, Pid: 1, Tid: 1}
		s.Args.Step = step
		spans, now = append(spans, s), now+s.Dur
	}
	for step := 1; step <= 6; step++ {
		add("forward", step, 1)
		if step == 4 { // repeated
			add("forward", step, 1)
		}
		if step%3 == 0 {
			add("evaluation", step, 10)
			add("checkpoint", step, 0.5)
		}
	}
	for _, c := range []struct {
		name    string
		spans   []span
		seconds float64
		timed   window
	}{
		{"whole", spans, 5.5, window{3, 6}},
		{"without the oldest steps", spans[5:], 2, window{5, 6}},
		{"two workers", append([]span{{Pid: 2}}, spans...), 4.5, window{3, 5}},
		{"without evaluation", spans[:2], 0, window{3, 6}},
	} {
		if seconds, timed := steadySteps(c.spans, window{3, 6}); math.Abs(seconds-c.seconds) > 1e-9 || timed != c.timed {
			t.Errorf("%s: %v s for %v, want %v s for %v", c.name, seconds, timed, c.seconds, c.timed)
		}
	}
	if rate := (window{2, 3}).rate(8, []float64{9, 1, 3, 9}); rate != 4 {
		t.Errorf("the rate is %v, want 4", rate)
	}
}

func TestResultsMerge(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	var all results
	for _, m := range []struct {
		name    string
		speedup float64
	}{{"resnet18", 9}, {"minilm", 4}, {"resnet18", 1}} {
		var err error
		if all, err = readResults(path, "this"); err != nil {
			t.Fatal(err)
		}
		all[m.name] = result{Conditions: conditions{CPU: "this"}, Work: work{Steps: minSteps}, Runs: map[string][]run{
			ours:   {{Seconds: 10, Rate: 3, Memory: 1e6}},
			theirs: {{Seconds: 10 * m.speedup, Rate: 2, Memory: 4e6}},
		}}
		if err := all.write(path); err != nil {
			t.Fatal(err)
		}
	}
	var tables strings.Builder
	all.report(&tables)
	if want := "| *geometric mean of 2* | | | | | **2.00** | | **1.50** | **0.25** |"; !strings.Contains(tables.String(), want) {
		t.Errorf("no line %s in\n%s", want, &tables)
	}
	if _, err := readResults(path, "another"); err == nil {
		t.Error("results of two machines were merged")
	}
}

func TestTablesNameTheFastestSettings(t *testing.T) {
	for _, c := range []struct {
		trial            trial
		byDefault, mixed string
	}{
		{trial{"default": 2, "oneDNN": 3, bfloat16: 4}, "| float32, default BLAS | 1.0 | 2.0 | **2.00** (one pair) | float32, default BLAS | **1.50** (one pair) |", "**3.00** (one pair) |"},
		{trial{"default": 3, "oneDNN": 2, bfloat16: 1}, "| bfloat16 autocast | 1.0 | 2.0 | **2.00** (one pair) | bfloat16 autocast | **0.75** (one pair) |", "**1.50** (one pair) |"},
	} {
		rates := map[string]float64{setFloat32: 3, "precision=mixed": 6, "--setting=default": 2, "--setting=oneDNN": 2.5, "--setting=bfloat16": 4}
		r := result{Work: work{Steps: minSteps}, Trial: c.trial, Runs: map[string][]run{}}
		for _, s := range (comparison{}).sides(task{}, c.trial) {
			seconds := 1.0
			if s.name == r.eagerPeer() {
				seconds = 2
			} else if isPeer(s.name) {
				seconds = 3
			}
			r.Runs[s.name] = []run{{Seconds: seconds, Rate: rates[strings.Join(s.args, " ")], Memory: 1e6}}
		}
		var tables strings.Builder
		results{"minilm": r}.report(&tables)
		for _, want := range []string{"16 tokens | float32 " + c.byDefault, "16 tokens | lockstep, mixed | 1.0 | **2.00** (one pair) | " + c.mixed} {
			if !strings.Contains(tables.String(), want) {
				t.Errorf("no %s in\n%s", want, &tables)
			}
		}
	}
}

func TestDefaultPrecisionLeads(t *testing.T) {
	for _, c := range []struct {
		mixedByDefault, onlyDefault bool
		args, precision, ratio      string
	}{
		{false, false, "[[precision=float32] [--setting=default] [precision=mixed]]", "float32", "1.50"},
		{false, true, "[[precision=float32] [--setting=default]]", "float32", "1.50"},
		{true, false, "[[] [--setting=default] [precision=float32]]", "mixed", "3.00"},
		{true, true, "[[] [--setting=default]]", "mixed", "3.00"},
	} {
		r := result{Work: work{Steps: 5}, MixedByDefault: c.mixedByDefault, Runs: map[string][]run{}}
		var args [][]string
		for _, s := range (comparison{onlyDefault: c.onlyDefault}).sides(task{mixedByDefault: c.mixedByDefault}, nil) {
			args = append(args, s.args)
			r.Runs[s.name] = []run{{Seconds: 1, Rate: map[string]float64{ours: 3, mixed: 6, theirs: 2}[s.name], Memory: 1e6}}
		}
		if fmt.Sprint(args) != c.args {
			t.Errorf("%+v: the sides have %v", c, args)
		}
		var tables strings.Builder
		results{"minilm": r, "smollm2": r}.report(&tables)
		for text, want := range map[string]bool{
			"(**only 5 steps**) | " + c.precision + " | float32, default BLAS (no trial) |": true,
			"**" + c.ratio + "** (one pair) | **1.00** |":                                   true,
			"## Other settings": !c.onlyDefault,
			"geometric mean":    false,
		} {
			if strings.Contains(tables.String(), text) != want {
				t.Errorf("%+v: the presence of %q should be %v in\n%s", c, text, want, &tables)
			}
		}
	}
}

func TestJobAndStepsHaveTheirOwnOpponents(t *testing.T) {
	c := comparison{onlyDefault: true, compile: true, otherBuilds: []string{"old"}}
	r := result{Work: work{Steps: minSteps}, Trial: trial{"default": 2, bfloat16: 1}, Runs: map[string][]run{
		ours:                          {{Seconds: 10, Rate: 12}},
		"lockstep, build old":         {{Seconds: 16, Rate: 9}},
		"bfloat16 autocast":           {{Seconds: 20, Rate: 4}},
		"bfloat16 autocast, compiled": {{Seconds: 90, Rate: 6}},
	}}
	sides := c.sides(task{}, r.Trial)
	if len(sides) != len(r.Runs) {
		t.Errorf("the sides are %+v, want the %d that have runs", sides, len(r.Runs))
	}
	for _, s := range sides {
		if r.Runs[s.name] == nil {
			t.Errorf("%s runs, although the comparison does not need it", s.name)
		}
	}

	var tables strings.Builder
	results{"minilm": r}.report(&tables)
	for _, want := range []string{
		"| bfloat16 autocast | 10.0 | 20.0 | **2.00** (one pair) | bfloat16 autocast, compiled | **2.00** (one pair) |",
		"| lockstep, build old | 16.0 | **1.25** (one pair) | **1.50** (one pair) |",
	} {
		if !strings.Contains(tables.String(), want) {
			t.Errorf("no %s in\n%s", want, &tables)
		}
	}
}

// A job that never finishes compiling must end at its limit, together with the processes that it has started.
func TestCompilingHasATimeLimit(t *testing.T) {
	python := filepath.Join(t.TempDir(), "python")
	if err := os.WriteFile(python, []byte("#!/bin/sh\nsleep 3600 &\nwait\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	c := comparison{setup: &setup{python: python}, compileLimit: 50 * time.Millisecond}
	earlier := result{Runs: map[string][]run{theirs: {{Exit: 0.01}}}}

	_, err := c.runSide(t.Context(), task{}, side{name: "compiled", compiled: true}, earlier)
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the error is %v, want a timeout", err)
	}
}

func TestEveryLibraryMustConfirmAVX2(t *testing.T) {
	lines := []string{"ATen AVX2", "MKL_VERBOSE oneMKL (Intel(R) AVX2) enabled processors", "onednn_verbose,v1,info,cpu,isa:Intel AVX2"}
	output := strings.Join(lines, "\n")
	if err := checkAVX2(output); err != nil {
		t.Error(err)
	}
	for _, line := range lines {
		if wide := strings.Replace(line, "AVX2", "AVX-512", 1); checkAVX2(strings.Replace(output, line, wide, 1)) == nil {
			t.Errorf("%s was accepted", wide)
		}
	}
}

func TestLossesMustAgree(t *testing.T) {
	for _, c := range []struct {
		dropout bool
		peer    float64
		agrees  bool
	}{{false, 2.301, true}, {false, 2.32, false}, {true, 2.32, true}, {true, 2.6, false}, {true, 0, false}, {true, math.NaN(), false}} {
		if err := (task{network: network{dropout: c.dropout}, start: start{loss: 2.3}}).checkFirstLoss(c.peer, false); (err == nil) != c.agrees {
			t.Errorf("%+v: %v", c, err)
		}
	}
	for peer, agrees := range map[float64]bool{2.31: true, 2.35: false} {
		if err := (task{start: start{loss: 2.3}}).checkFirstLoss(peer, true); (err == nil) != agrees {
			t.Errorf("%v in bfloat16: %v", peer, err)
		}
	}
	if got := testLosses(4.706, 2.562) + ", " + testLosses(2.301, 2.319); got != "**4.706 / 2.562**, 2.301 / 2.319" {
		t.Errorf("got %s", got)
	}
}

func TestCPUName(t *testing.T) {
	for want, cpu := range map[string][2]string{
		"amd-epyc-avx2":             {"AMD EPYC", "fma avx2"},
		"amd-epyc-avx512-vnni-bf16": {"AMD EPYC", "avx2 avx512f avx512_bf16 avx512_vnni"},
		"intel-xeon-2.00ghz-avx512": {"Intel(R) Xeon(R) Processor @ 2.00GHz", "avx2 avx512f"},
	} {
		if got := cpuName(cpu[0], cpu[1]); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
