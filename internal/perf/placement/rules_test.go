package placement

import (
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
)

// computeBound returns a job whose steps are nearly all computing.
func computeBound(lanes int) *Job {
	return &Job{
		Cost:   cost.Job{Lanes: lanes, Forward: 1e11, Backward: 2e11, Bytes: 1e3},
		Limits: Limits{Lanes: lanes, Min: 1, Max: lanes},
		Link:   AssumedLink(cost.Plan{}),
	}
}

// workersOn returns equal workers a, b, c…, one for each letter, which names its machine.
func workersOn(machines string) (workers []Worker) {
	for i, machine := range machines {
		workers = append(workers, Worker{Worker: cost.Worker{Threads: 1}, ID: string(rune('a' + i)), Machine: string(machine), Capacity: 64})
	}
	return workers
}

// With eight lanes, the busiest of four to seven workers has two. Only lanes of unequal length gain from more than four.
func TestUnequalLanesGainFromEveryWorker(t *testing.T) {
	j, workers := computeBound(8), workersOn("ABCDEFG")
	offer := Offer{Others: workers, Most: len(workers)}
	if ring := j.Choose(offer); len(ring) != 4 {
		t.Errorf("equal lanes get %d workers, want 4", len(ring))
	}

	j.Cost.LongestLane = 1.5
	if ring := j.Choose(offer); len(ring) < 6 {
		t.Errorf("unequal lanes get %d workers, want at least 6", len(ring))
	}
}

func TestUnequalLanesTryRingsOfEverySize(t *testing.T) {
	for longest, want := range map[float64][]int{1: {1, 2, 3, 4, 8}, 1.5: {1, 2, 3, 4, 5, 6, 7, 8}} {
		j := computeBound(8)
		j.Cost.LongestLane = longest

		var sizes []int
		for _, ring := range j.prefixes(workersOn("ABCDEFGH"), 1) {
			sizes = append(sizes, len(ring))
		}
		if !slices.Equal(sizes, want) {
			t.Errorf("with a longest lane of %g, rings of %v workers are priced, want %v", longest, sizes, want)
		}
	}
}

func TestRingOnOneMachineIsACandidate(t *testing.T) {
	j := computeBound(8)
	rings := j.prefixes(workersOn("AAAAABC"), 1)
	if !slices.ContainsFunc(rings, func(ring []Worker) bool { return len(ring) == 5 }) {
		t.Error("the five workers of one machine are not priced")
	}
}

func TestWaitingRingRetreatsToOneMachine(t *testing.T) {
	j := computeBound(4)
	j.Cost.Bytes = 1e8
	ring := workersOn("ABAC")
	for i := range ring {
		ring[i].Lanes = 1
		ring[i].Step, ring[i].Wait = 20, 19
	}

	measured, _ := j.Measure(ring)
	if change := measured.Review(ring, nil); change == nil || !slices.Equal(change.Leave, []string{"b", "d"}) {
		t.Errorf("the change is %+v, want b and d to leave", change)
	}
}

func TestCopyDoesNotCountOnFastRate(t *testing.T) {
	for rate, want := range map[float64]float64{1e8: 80, 1e10: 0.8, FastRate: 8} {
		j := Job{Cost: cost.Job{StateBytes: 1e9}, Link: cost.Link{BitsPerSecond: rate}}
		if got := j.CopySeconds(); got != want {
			t.Errorf("1 GB at %s takes %g s, want %g", Rate(rate), got, want)
		}
	}
}

func TestMeterAveragesNoise(t *testing.T) {
	first, second := Series{Job: "a", Generation: 1}, Series{Job: "a", Generation: 2}
	var m Meter
	for _, report := range []struct {
		name        string
		series      Series
		value, want float64
	}{
		{"the first report", first, 10, 10},
		{"noise", first, 12, 11},
		{"more noise", first, 8, 10},
		{"a real change", first, 20, 20},
		{"noise after it", first, 22, 21},
		{"another generation", second, 23, 23},
	} {
		if got := m.Add(report.series, report.value)[0]; got != report.want {
			t.Errorf("after %s the mean is %g, want %g", report.name, got, report.want)
		}
	}
}

func TestMeterForgetsOldReports(t *testing.T) {
	var m Meter
	for range 100_000 {
		m.Add(Series{}, 10)
	}

	var mean float64
	for range 600 {
		mean = m.Add(Series{}, 12)[0]
	}
	if math.Abs(mean-12) > 0.05 {
		t.Errorf("the mean is %g long after a change from 10 to 12", mean)
	}
}
