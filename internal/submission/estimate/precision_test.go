package estimate

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// cpu returns a machine with these speedups.
func cpu(int8, int8Mixed, mixed float64) Machine {
	return Machine{Speed: 60e9, Threads: 1, Cores: 1, Int8Speedup: int8, Int8MixedSpeedup: int8Mixed, MixedSpeedup: mixed}
}

// lora returns a long job with two wide layers that have adapters of a rank.
func lora(t *testing.T, rank int, set ...string) *prepare.Job {
	t.Helper()
	model := fmt.Sprintf("model=[flatten, {dense: {units: 8192, lora_rank: %d}}, {dense: {units: 8192, lora_rank: %[1]d}}, dense]", rank)
	j := digits(t, append(set, model, "global_batch=512", "lanes=2", "epochs=500")...)
	// An outline stands for weights in a file.
	var err error
	if j.Plan, err = j.Plan.Outline(j.Plan.Tensors()); err != nil {
		t.Fatal(err)
	}
	return j
}

// advise returns the advice for a job that takes a multiple of its counted time.
func advise(m Machine, j *prepare.Job, factor float64) string {
	_, advice := m.suggest(j, 1, factor*m.local(j.Cost(), 1).Seconds)
	return advice
}

func anyGain(cost.Job) bool { return true }

func TestWhichPrecisionsAreConsidered(t *testing.T) {
	for model, want := range map[string]string{
		"[flatten, {dense: 32}, dense]":                        "",
		"[flatten, {dense: {units: 64, lr_factor: 0}}, dense]": "int8",
	} {
		if name, _ := cpu(2, 3, 3).lowerPrecision(digits(t, "model="+model), 1, anyGain); name != want {
			t.Errorf("%s: %q, want %q", model, name, want)
		}
	}
	if name, _ := cpu(2, 3, 3).lowerPrecision(lora(t, 2, "precision=mixed"), 1, anyGain); name != "" {
		t.Errorf("%s is considered for a job in mixed precision", name)
	}
}

func TestPrecisionOfLoRA(t *testing.T) {
	plain, quantized := lora(t, 2), lora(t, 2, "precision=int8")
	for name, c := range map[string]struct {
		m    Machine
		j    *prepare.Job
		want string
	}{
		"AVX2":                        {cpu(1.3, 2.2, 1), plain, "`--set precision=mixed` makes the job about"},
		"VNNI":                        {cpu(3.5, 3.6, 3), plain, "`--set precision=int8` makes the job about"},
		"AVX2, from int8":             {cpu(1.3, 2.2, 1), quantized, "`--set precision=mixed` makes the job about"},
		"VNNI, from int8":             {cpu(3.5, 3.6, 3), quantized, ""},
		"int8 gains too little":       {cpu(1.24, 1.35, 1), plain, "`--set precision=mixed` makes the job about"},
		"a small gain":                {cpu(1.1, 1.2, 1), plain, ""},
		"only trained weights gain":   {cpu(1, 1, 4), plain, ""},
		"adapters as large as layers": {cpu(1.3, 2.2, 1), lora(t, 4096), ""},
	} {
		if got := advise(c.m, c.j, 1); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q", name, got)
		}
	}
	if _, got := cpu(3, 3, 3).suggest(plain, 1, 5); got != "" {
		t.Errorf("a short job: %q", got)
	}
}

func TestPrecisionMakesAJobFit(t *testing.T) {
	for _, precision := range []string{"float32", "int8_training"} {
		j := lora(t, 2, "precision="+precision)
		between := int64(j.Cost().Memory.Need(j.Spec.Lanes, 1)) - 100e6
		for memory, want := range map[int64]string{between: "`--set precision=int8` makes the job fit", 1e6: ""} {
			m := cpu(1, 1, 1)
			m.Memory = memory
			if got := advise(m, j, 1); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
				t.Errorf("%s in %d bytes: %q", precision, memory, got)
			}
		}
	}
}

func TestMixedIsSuggested(t *testing.T) {
	j := digits(t, "model=[flatten, {dense: 2048}, {dense: 2048}, dense]", "global_batch=512", "lanes=2", "epochs=500")
	for speedup, want := range map[float64]bool{3: true, 1.1: false} {
		if got := advise(cpu(1, 1, speedup), j, 1); strings.HasPrefix(got, "`--set precision=mixed` makes the job about") != want {
			t.Errorf("with products %g times as fast: %q", speedup, got)
		}
	}
	if got := advise(cpu(1, 1, 3), j, 4); got != "" {
		t.Errorf("three quarters of the time are not in the counts: %q", got)
	}
}

// Most of a step of RegNet is in normalization and in grouped or narrow convolutions.
func TestNarrowNetworksStayInFloat32(t *testing.T) {
	const block = "{conv2d: {filters: 160, kernel: 1}}, batch_norm, relu, {conv2d: {filters: 160, groups: 10, padding: 1}}, batch_norm, relu"
	j := digits(t, "model=[{conv2d: 160}, {repeat: {times: 6, layers: ["+block+"]}}, flatten, dense]", "epochs=500")
	m := cpu(1.3, 2.2, 2)
	if name, _ := m.lowerPrecision(j, 1, anyGain); name != "mixed" {
		t.Fatalf("%q is considered", name)
	}
	if got := advise(m, j, 1); got != "" {
		t.Error(got)
	}
}

// Timed steps include what their products gain.
func TestTimedStepsGainNothingMore(t *testing.T) {
	c := factors{1, 1, 1, 1}.correct(lora(t, 2, "precision=mixed").Cost())
	if slow, fast := cpu(1, 1, 1).local(c, 1).Seconds, cpu(2, 3, 4).local(c, 1).Seconds; math.Abs(slow/fast-1) > 1e-9 {
		t.Errorf("%g s become %g s", slow, fast)
	}
}
