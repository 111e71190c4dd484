package weights

import (
	"slices"
	"strings"
	"testing"
)

func TestOptimizerIsLoadedOnlyOnRequest(t *testing.T) {
	const steps = "optimizer.steps.head.bias"
	root := writeFile(t, ramp("head.bias", 1, 3), ramp(steps, 7, 1))

	for start, want := range map[string]bool{"": false, ", optimizer: true": true} {
		spec, plan := network(t, start)
		_, report, err := load(&spec.Start, root, plan)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(report.Started, steps) != want || (spec.Edition == 10) != want {
			t.Errorf("start%s: edition %d, and %v are loaded", start, spec.Edition, report.Started)
		}
	}
}

func TestOptimizerIsMissing(t *testing.T) {
	spec, plan := network(t, ", optimizer: true")
	_, _, err := load(&spec.Start, writeFile(t, ramp("head.bias", 1, 3)), plan)
	if err == nil || !strings.Contains(err.Error(), "holds no state for this optimizer") {
		t.Errorf("error %v", err)
	}
}
