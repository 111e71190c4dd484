package cost

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/perf/balance"
)

func alike(n int) []Worker { return slices.Repeat([]Worker{{Speed: 1e9}}, n) }

func near(got, want float64) bool { return math.Abs(got-want) <= 0.01*want }

func TestStep(t *testing.T) {
	base := Job{Lanes: 8, Steps: 10, Forward: 8e9, Backward: 16e9, Update: 1e9, Bytes: 500e6}
	local, normalized := base, base
	local.LocalSteps, normalized.Exchanges = 10, 100
	packed, muon := base, base
	packed.Bytes, packed.Packed = 200e6, 200e6
	muon.Divided, muon.Indivisible, muon.GatherBytes = 16e9, 3e9, 100e6
	gbit := Link{BitsPerSecond: 1e9}
	// Machines also wait for the slowest: 3 % of their computing for each doubling.
	for _, c := range []struct {
		name    string
		job     Job
		workers []Worker
		link    Link
		want    Step
	}{
		{"one worker", base, alike(1), gbit, Step{24, 0, 1}},
		{"the backward pass hides all but the last bucket", base, alike(2), gbit, Step{12, 0.00845 + 0.36, 1}},
		{"7 s on the link, 2 s of them hidden", base, alike(8), gbit, Step{3, 5 + 0.27, 1}},
		{"more workers than lanes", base, alike(20), gbit, Step{3, 5 + 0.27, 1}},
		{"one of seven workers has two lanes", base, alike(7), gbit, Step{6, 2.857 + 0.54, 1}},
		{"a faster worker takes more lanes", base, []Worker{{Speed: 3e9}, {Speed: 1e9}}, gbit, Step{6, 0.00845 + 0.18, 1}},
		{"batch_norm leaves most of 4 s on the link exposed", normalized, alike(2), gbit, Step{12, 2.406 + 0.36, 1}},
		{"local steps", local, alike(8), gbit, Step{3, 0.7 + 0.027, 0.1}},
		{"packed: 3.23 s for the bytes and 0.14 s for the messages, of which 2 s are hidden", packed, alike(8), gbit, Step{3, 1.37 + 0.27, 1}},
		{"muon on one worker", muon, alike(1), gbit, Step{24, 0, 1 + 16}},
		{"muon: the largest matrix, and 0.7 s for the all-gather", muon, alike(8), gbit, Step{3, 5 + 0.27, 1 + 3 + 0.7}},
		{"muon: every worker computes all if the all-gather takes longer", muon, alike(8), Link{BitsPerSecond: 1e7}, Step{3, 698 + 0.27, 1 + 16}},
		{"threads", base, []Worker{{Speed: 1e9, Threads: 8}}, gbit, Step{3.42, 0, 0.1425}},
		{"unknown job", Job{}, alike(2), gbit, Step{}},
		{"no workers", base, nil, gbit, Step{}},
	} {
		got := c.job.Step(c.workers, c.link)
		if !near(got.Compute, c.want.Compute) || !near(got.Wait, c.want.Wait) || !near(got.Update, c.want.Update) {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
	base.Evaluation = 6e9
	if got := base.Seconds(alike(1), gbit); !near(got, 256) {
		t.Errorf("the job takes %v s, want 256", got)
	}
}

// Giving each lane to the worker that finishes it first is optimal.
func TestMakespanIsThatOfGreedyAssignment(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 300 {
		perLane := make([]float64, 1+r.IntN(12))
		for i := range perLane {
			perLane[i] = 0.1 + r.Float64()
		}
		lanes, ends := len(perLane)+r.IntN(60), slices.Clone(perLane)
		for range lanes - len(perLane) {
			first := 0
			for i := range ends {
				if ends[i]+perLane[i] < ends[first]+perLane[first] {
					first = i
				}
			}
			ends[first] += perLane[first]
		}
		if got, want := makespan(lanes, perLane), slices.Max(ends); math.Abs(got-want) > 1e-4*want {
			t.Fatalf("%d lanes on %v: %v, want %v", lanes, perLane, got, want)
		}
	}
}

// The estimate for records of unequal length agrees with what package balance makes of them.
func TestUnequalRecords(t *testing.T) {
	const records, steps = 10000, 50
	for _, c := range []struct {
		sigma                   float64
		lanes, perLane, workers int
	}{{0.7, 32, 1, 32}, {0.7, 64, 1, 32}, {0.7, 128, 1, 32}, {0.7, 128, 1, 31}, {0.7, 128, 1, 26}, {0.4, 128, 1, 31}, {0.7, 128, 1, 8}, {0.4, 32, 4, 32}, {0.4, 8, 8, 4}, {1, 64, 2, 16}} {
		r := rand.New(rand.NewPCG(3, 4))
		lengths, mean := make([]float64, records), 0.0
		for i := range lengths {
			lengths[i] = math.Exp(c.sigma * r.NormFloat64())
			mean += lengths[i] / records
		}
		ranks := make([]balance.Rank, c.workers)
		for lane := range c.lanes {
			ranks[lane%c.workers] = balance.Rank{Lanes: append(ranks[lane%c.workers].Lanes, lane), Room: c.lanes, Speed: 1}
		}
		divider, want := balance.New(ranks), 0.0
		for range steps {
			costs := make([]float64, c.lanes)
			for i := range c.lanes * c.perLane {
				costs[i%c.lanes] += lengths[r.IntN(records)]
			}
			want += divider.Time(divider.Divide(costs), costs) / steps
		}
		job := Job{Lanes: c.lanes, Forward: 1e9 * mean * float64(c.lanes*c.perLane),
			LongestLane: LongestLane(slices.Max(lengths)/mean, records, c.lanes, float64(c.perLane))}
		if got := job.Step(alike(c.workers), Link{}).Compute; math.Abs(got/want-1) > 0.15 {
			t.Errorf("%+v: %.2f s, but the balanced steps take %.2f s", c, got, want)
		}
	}
}

func TestMemory(t *testing.T) {
	m := NewMemory(8, func(lanes int) float64 { return float64(100 * lanes) }, 10)
	if got := []float64{m.Need(1, 1), m.Need(3, 3), m.Need(5, 0), m.Need(8, 1)}; !slices.Equal(got, []float64{100, 320, 800, 800}) {
		t.Errorf("needs %v", got)
	}
	if got := []int{m.MaxLanes(99, 1), m.MaxLanes(300, 1), m.MaxLanes(300, 2), m.MaxLanes(1e9, 1)}; !slices.Equal(got, []int{0, 3, 2, 8}) {
		t.Errorf("lanes %v", got)
	}
	job, back := Job{Lanes: 8, Forward: 1.0 / 3, Memory: m}, Job{}
	text, err := json.Marshal(job)
	if err == nil {
		err = json.Unmarshal(text, &back)
	}
	if diff := cmp.Diff(job, back); err != nil || diff != "" {
		t.Errorf("after JSON: %v\n%s", err, diff)
	}
}

func TestInt8ProductsCountByTheWorkersSpeedup(t *testing.T) {
	j := Job{Lanes: 1, Steps: 1, Forward: 2e9, Backward: 4e9, Evaluation: 6e9, Int8: 0.25, Mixed: 0.5}
	for _, c := range []struct{ int8, mixed, step, evaluation float64 }{{0, 0, 6, 6}, {3, 2, 3.5, 5}} {
		workers := []Worker{{Speed: 1e9, Int8Speedup: c.int8, MixedSpeedup: c.mixed}}
		step := j.Step(workers, Link{}).Seconds()
		if evaluation := j.Seconds(workers, Link{}) - step; math.Abs(step-c.step) > 1e-6 || math.Abs(evaluation-c.evaluation) > 1e-6 {
			t.Errorf("%+v: the step takes %g s, the evaluation %g s", c, step, evaluation)
		}
	}
}

// LoRA in mixed precision trains with one int8 product, and evaluates with the other.
func TestFrozenProductsInMixedPrecision(t *testing.T) {
	j := Job{Lanes: 1, Steps: 1, Forward: 4e9, Backward: 4e9, Evaluation: 8e9, Int8Mixed: 0.5}
	workers := []Worker{{Speed: 1e9, Int8Speedup: 2, Int8MixedSpeedup: 4, MixedSpeedup: 8}}
	step := j.Step(workers, Link{}).Seconds()
	if evaluation := j.Seconds(workers, Link{}) - step; math.Abs(step-5) > 1e-6 || math.Abs(evaluation-6) > 1e-6 {
		t.Errorf("the step takes %g s and the evaluation %g s, want 5 and 6", step, evaluation)
	}
}

func TestEvaluationInFloat32GetsNoSpeedup(t *testing.T) {
	j := Job{Lanes: 1, Steps: 1, Forward: 4e9, Backward: 4e9, Evaluation: 8e9, Int8: 0.5, FloatEvaluation: true}
	workers := []Worker{{Speed: 1e9, Int8Speedup: 2}}
	step := j.Step(workers, Link{}).Seconds()
	if evaluation := j.Seconds(workers, Link{}) - step; math.Abs(step-6) > 1e-6 || math.Abs(evaluation-8) > 1e-6 {
		t.Errorf("the step takes %g s and the evaluation %g s, want 6 and 8", step, evaluation)
	}
}

func TestBucketSize(t *testing.T) {
	for elements, want := range map[int]int{0: 1 << 15, 270_000: 1 << 15, 1 << 20: 1 << 17, 1<<20 - 8: 1 << 16, 11_000_000: 1 << 18, 4_000_000_000: 1 << 18} {
		if got := BucketSize(elements); got != want {
			t.Errorf("%d elements: buckets of %d, want %d", elements, got, want)
		}
	}
}

func TestStart(t *testing.T) {
	j := Job{FirstBytes: 95e6}
	if got := j.Start(8, Link{}); got != 0 {
		t.Errorf("%v s on one machine", got)
	}
	// The records take 8 s, and 212 messages 25 ms each.
	if got := j.Start(8, Link{BitsPerSecond: 100e6, Latency: 25 * time.Millisecond}); math.Abs(got-13.3) > 1e-9 {
		t.Errorf("%v s, want 13.3", got)
	}
}
