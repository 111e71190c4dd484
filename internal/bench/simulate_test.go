package bench

import (
	"encoding/json"
	"errors"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/transport/overlap"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// On a link so slow that computing does not matter, a step takes as long as its bytes. With Muon, workers that
// have a fast link also gather their updates, and those on the slow one rather compute all.
func TestSimulate(t *testing.T) {
	const dir, slow = "../../examples/digits", 1e4
	text, err := os.ReadFile(dir + "/job.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if machine.ThreadTime() == 0 {
		return // only Linux and macOS time a thread
	}
	spec, err := job.Decode("job.yaml", text, []string{"data.train.take=512", "gradients=int8", "optimizer=muon",
		"model=[flatten, {dense: 64}, tanh, {dense: 256}, tanh, {dense: 256}, tanh, {dense: 10}]"})
	if err != nil {
		t.Fatal(err)
	}
	j, err := prepare.Outline(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	c := j.Cost()
	simulate := func(workers, cores, lanesAtOnce int, link cost.Link) Simulation {
		p, err := Measure(t.Context(), Setup{Job: j, Workers: workers, Cores: cores, Rows: j.Rows(lanesAtOnce)}, 4)
		if err = errors.Join(err, p.MeasureRing(t.Context(), 8)); err != nil {
			t.Fatal(err)
		}
		if p.Timed != float64(j.Rows(lanesAtOnce)) || p.Busiest < p.Timed-1e-9 {
			t.Errorf("%d lanes at once: %g of %g records were timed", lanesAtOnce, p.Timed, p.Busiest)
		}
		return mustSimulate(t, stored(t, p), Length{Steps: c.Steps, Evaluated: 1}, link, 0)
	}

	alone, limited, fast := simulate(1, 8, 3, cost.Link{}), simulate(4, 8, 2, cost.Link{BitsPerSecond: slow}), simulate(4, 1, 2, cost.Link{})
	if alone.Step <= 0 || alone.Waiting > 1e-6 || alone.Bytes != 0 || alone.Evaluation <= 0 || alone.Seconds() < float64(c.Steps)*alone.Step {
		t.Errorf("one worker: %+v", alone)
	}
	if used := 8 * limited.Bytes / slow / limited.Step; used < 0.9 || used > 0.951 {
		t.Errorf("%+v uses %.2f of its link", limited, used)
	}
	if ratio := limited.Bytes / (1.5 * c.Bytes); ratio < 0.8 || ratio > 1.2 {
		t.Errorf("%+v sends %.2f times the bytes of the cost model", limited, ratio)
	}
	if ratio := (fast.Bytes - limited.Bytes) / (0.75 * c.GatherBytes); ratio < 0.8 || ratio > 1.2 {
		t.Errorf("%+v gathers %.2f times the bytes of the cost model", fast, ratio)
	}
}

// stored returns the profile as it is read back from its JSON form.
func stored(t *testing.T, p Profile) (read Profile) {
	text, err := json.Marshal(p)
	if err = errors.Join(err, json.Unmarshal(text, &read)); err != nil {
		t.Fatal(err)
	}
	return read
}

func mustSimulate(t *testing.T, p Profile, length Length, link cost.Link, spread float64) Simulation {
	s, err := p.Simulate(length, link, spread)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The expected maximum of 2, 8 and 32 standard normal numbers is 0.564, 1.424 and 2.070.
func TestStepsWaitForTheSlowestRank(t *testing.T) {
	for _, c := range []struct {
		loads []float64
		want  float64
	}{
		{[]float64{1}, 1},
		{[]float64{1, 1}, 1.0564},
		{slices.Repeat([]float64{1}, 8), 1.1424},
		{slices.Repeat([]float64{1}, 32), 1.2070},
		{[]float64{2, 1}, 1}, // The busier rank is nearly always the last.
	} {
		if got := (Profile{Workers: len(c.loads), Loads: c.loads}).slowest(0.1); math.Abs(got-c.want) > 0.003 {
			t.Errorf("loads %v: %.4f, want %.4f", c.loads, got, c.want)
		}
	}
	if got := Spread([][]float64{{0.9, 1, 1.1}, {18, 20, 22}}); math.Abs(got-0.1) > 1e-9 {
		t.Errorf("the spread is %g, want 0.1", got)
	}
}

func TestCausesAddUpToTheSteps(t *testing.T) {
	// A third of the busiest rank's load was timed, and took a second.
	p := Profile{Workers: 2, Cores: 1, Loads: []float64{30, 10}, Even: 20, Busiest: 30, Timed: 10, LastPass: 1, Step: timedStep{
		Operations: []ringOperation{{After: time.Second, Numbers: 1e6}, {Numbers: 1, Wait: true}},
		Gathers:    []ringOperation{{After: 2 * time.Second, Numbers: 1e6, Gather: true}},
		Update:     time.Second / 2,
		Groupings:  []overlap.Grouping{{true, true}},
	}}
	got := mustSimulate(t, p, Length{Steps: 10}, cost.Link{BitsPerSecond: 32e6 / 0.95}, 0)
	want := Causes{Passes: 20, Imbalance: 10, AllReduce: 10, Update: 25, AllGather: 5}
	if diff := cmp.Diff(want, got.Causes, cmpopts.EquateApprox(0.03, 0)); diff != "" || math.Abs(got.Seconds()-10*got.Step) > 1e-6 {
		t.Errorf("ten steps of %g s take %g s; causes (-want +got):\n%s", got.Step, got.Seconds(), diff)
	}
}
