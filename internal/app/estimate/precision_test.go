package estimate

import (
	"strings"
	"testing"
)

func TestFrozenWeightsInInt8AreSuggested(t *testing.T) {
	if name, _ := lowerPrecision(digits(t, "model=[flatten, {dense: 32}, dense]")); name != "" {
		t.Errorf("%s is considered for a narrow network with nothing frozen", name)
	}
	if name, _ := lowerPrecision(digits(t, "model=[flatten, {dense: {units: 64, lr_factor: 0}}, dense]")); name != "int8" {
		t.Errorf("%q is considered for a frozen backbone", name)
	}
	const model = "model=[flatten, {dense: {units: 8192, lora_rank: 2}}, {dense: {units: 8192, lora_rank: 2}}, dense]"
	j := digits(t, model)
	// An outline stands for weights in a file.
	var err error
	if j.Plan, err = j.Plan.Outline(j.Plan.Tensors()); err != nil {
		t.Fatal(err)
	}
	name, quantized := lowerPrecision(j)
	if name != "mixed" {
		t.Fatalf("%q is considered for LoRA", name)
	}
	if name, _ := lowerPrecision(quantized); name != "" {
		t.Errorf("%s is considered for a job in int8", name)
	}
	between := int64(j.Cost().Memory.Need(j.Spec.Lanes, 1)) - 100e6
	for _, c := range []struct {
		memory  int64
		speedup float64
		seconds float64
		want    string
	}{
		{between, 1, 0, "fit this machine"},
		{1e6, 3, 1000, ""},
		{64e9, 3, 1000, "times as fast"},
		{64e9, 3, 5, ""},
		{64e9, 1.2, 1000, ""},
	} {
		m := Machine{Speed: 60e9, Threads: 1, Cores: 1, Memory: c.memory, MixedSpeedup: c.speedup}
		if got := m.suggest(j, quantized, name, 1, c.seconds); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestMixedIsSuggested(t *testing.T) {
	j := digits(t, "model=[flatten, {dense: 2048}, {dense: 2048}, dense]", "global_batch=512", "lanes=2")
	name, mixed := lowerPrecision(j)
	for speedup, want := range map[float64]bool{3: true, 1.1: false} {
		m := Machine{Speed: 60e9, Threads: 1, Cores: 1, MixedSpeedup: speedup}
		if got := m.suggest(j, mixed, name, 1, 1000); strings.HasPrefix(got, "precision: mixed makes the job about") != want {
			t.Errorf("with products %g times as fast: %q", speedup, got)
		}
	}
}
