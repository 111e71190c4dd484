package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	library "github.com/lockstep-ml/lockstep/pkg/lockstep"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// TestExamples trains the first steps of every example on clusters with different
// numbers of workers and different instruction sets, and compares the models. The
// network, loss, recipe and optimizer are those of the example; the data and any initial
// weights are random, and the batches small.
func TestExamples(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	for _, file := range offlineExamples(t) {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			t.Parallel() // much of the time goes into starting clusters
			oneHashOf(t, file)
		})
	}
}

// offlineExamples returns the job files of the examples that download no model.
func offlineExamples(t *testing.T) []string {
	files, err := filepath.Glob("../../../examples/*/job.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	return slices.DeleteFunc(files, func(file string) bool {
		text, _ := os.ReadFile(file) // the test reports a file that cannot be read
		return strings.Contains(string(text), "hf://")
	})
}

// exampleSteps is the number of steps that each example trains.
const exampleSteps = 20

// shortened returns an example with small batches, and the overrides for that. In plain
// Go, long texts, large images and test data would take minutes.
func shortened(t *testing.T, file string, text []byte) (*job.Spec, []string) {
	overrides := []string{"epochs=20", fmt.Sprint("steps=", exampleSteps), "lanes=3", "global_batch=6", "workers={min: 1, max: 3}"}
	spec, err := job.Decode(file, text, overrides)
	if err != nil {
		t.Fatal(err)
	}
	switch spec.Data.Format {
	case "text":
		overrides = append(overrides, "data.length=16")
	case "images":
		overrides = append(overrides, "data.size=16")
	}
	if spec.Net.EarlyStop == nil && spec.Net.Schedule.Kind != "plateau" {
		overrides = append(overrides, "data.test=null")
	}
	if spec.Start.Weights != "" {
		overrides = append(overrides, "start={weights: start.safetensors}")
	}
	if spec, err = job.Decode(file, text, overrides); err != nil {
		t.Fatal(err)
	}
	return spec, overrides
}

// oneHashOf runs an example on 3, 2, 1, … workers, each time with another instruction
// set, and then through pkg/lockstep.
func oneHashOf(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	spec, overrides := shortened(t, file, text)
	dir := newStandIn(t, spec)
	if spec.Start.Weights != "" {
		startStandIn(t, spec, dir)
	}
	j := library.Job{File: file, DataRoot: dir, Set: overrides}
	isas := tensor.ISAs()
	want := ""
	for i := range max(3, len(isas)) {
		isa, workers := isas[i%len(isas)], 3-i%3 // the slowest instruction set has the most workers
		got := trainFile(t, file, []string{"LOCKSTEP_ISA=" + isa}, append(flagsOf(j), "--workers", fmt.Sprint(workers))...)
		if steps := got.Steps - got.RefitSteps; steps != exampleSteps {
			t.Fatalf("%d steps before any refit, want %d", steps, exampleSteps)
		}
		if want == "" {
			want = got.WeightsSHA256
		}
		if got.WeightsSHA256 != want {
			t.Errorf("%d workers with %s: weights %s, want %s", workers, isa, got.WeightsSHA256, want)
		}
	}
	checkLibrary(t, j, want)
}
