package prepare

import (
	"math"
	"strings"
	"testing"
)

func tableJob(t *testing.T, rows, columns, model, set string) *Job {
	t.Helper()
	root := t.TempDir()
	writeTable(t, root, "x,kind\n"+rows)
	j, err := Outline(t.Context(), continuedJob(t, columns, model, strings.Fields("global_batch=800 lanes=8 "+set)...), root)
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestCostOfTheAllReduce(t *testing.T) {
	const parameters = 2*1000 + 1001*2
	for _, c := range []struct {
		set          string
		bytes, state float64
	}{
		{"optimizer=sgd", 4 * parameters, 4 * parameters},
		// With 8 lanes, cost.Bits adds 3/4 - 0.3 bits to the width, of which int16 uses about 14. TestPredictedPackedTraffic
		// in internal/bench compares int8 and int4 with a real ring.
		{"optimizer=adam gradients=int8", 8.45 / 8 * parameters, 12 * parameters},
		{"optimizer=sgd gradients=int16 local_steps=2", 14.45 / 8 * parameters, 4 * parameters},
	} {
		got := tableJob(t, strings.Repeat("1,a\n2,b\n", 800), "x: number", "[{dense: 1000}, {dense: 2}]", c.set).Cost()
		if math.Abs(got.Bytes-c.bytes) > 1e-6 || got.StateBytes != c.state || got.Lanes != 8 || (got.LocalSteps == 2) != strings.Contains(c.set, "local") {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestCostHasTheMemoryOfAWorker(t *testing.T) {
	j := tableJob(t, strings.Repeat("1,a\n2,b\n", 400), "x: number", "[{dense: 300000}, batch_norm, {dense: 2}]", "")
	memory := j.Cost().Memory
	for _, lanes := range []int{1, 2, 3, 4, 8} {
		if got, want := memory.Need(lanes, 5), j.MinMemory(lanes)+j.ThreadMemory(5); got < want-1 || got > want+1 {
			t.Errorf("%d lanes need %v bytes, want %v", lanes, got, want)
		}
	}
}

func TestCostCountsCachedFeaturesOnce(t *testing.T) {
	forward := func(set string) float64 {
		const model = "[{dense: {units: 500, lr_factor: 0}}, {dense: {units: 500, lr_factor: 0}}, {dense: 2}]"
		return tableJob(t, strings.Repeat("1,a\n2,b\n", 400), "x: number", model, "epochs=10 steps=10 "+set).Cost().Forward
	}
	if ratio := forward("workers.features=0") / forward(""); ratio < 9 || ratio > 10 {
		t.Errorf("ten epochs without the cache cost %v times as much", ratio)
	}
}
