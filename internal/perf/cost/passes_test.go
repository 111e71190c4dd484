package cost

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestOnlyTheLastPassHidesTheAllReduce(t *testing.T) {
	// A worker computes for 3 s, of which the backward pass takes 2 s. The all-reduce takes 1 s.
	j, workers, link := Job{Lanes: 2, Forward: 2 * TypicalSpeed, Backward: 4 * TypicalSpeed, Bytes: 125e6}, make([]Worker, 2), Link{BitsPerSecond: 1e9}
	hidden := j.Step(workers, link).Wait
	for lastPass, want := range map[float64]float64{1: 0, 0.5: 0, 0.25: 0.5, 0.125: 0.75} {
		j.LastPass = lastPass
		if got := j.Step(workers, link).Wait - hidden; math.Abs(got-want) > 0.02 {
			t.Errorf("with a last pass of %g, a step waits %.2f s longer, want %.2f s", lastPass, got, want)
		}
	}
}

func TestFewQuantizedGradientsLeaveTheThreadsEfficient(t *testing.T) {
	workers := slices.Repeat([]Worker{{Threads: 16}}, 2)
	plain := Job{Lanes: 2, Forward: 1e12, Backward: 1e12, Bytes: 1e6}
	all, few := plain, plain
	all.Packed, few.Packed, few.FewGradients = 1e6, 1e6, true

	compute := func(j Job) float64 { return j.Step(workers, Link{}).Compute }
	if compute(few) != compute(plain) || compute(all) <= compute(plain) {
		t.Errorf("a step computes for %g s, with quantized gradients for %g s, and with few of them for %g s", compute(plain), compute(all), compute(few))
	}
}

// The job is BERT-base with 128 texts on each of 32 machines. In the simulation of bench/quality, its quantized steps are
// faster than its unquantized ones even at 10 Gbit/s.
func TestRefinedEstimatesCountTheCostOfUnquantizedGradients(t *testing.T) {
	const elements = 95e6
	workers, link := slices.Repeat([]Worker{{Speed: 150e9, Threads: 16}}, 32), Link{BitsPerSecond: 10e9, Latency: 200 * time.Microsecond, Refined: true}
	plain := Job{Lanes: 512, Forward: 35e12, Backward: 70e12, Bytes: 4 * elements, LastPass: 0.5}
	quantized := plain
	quantized.Packed, quantized.Bytes = elements, elements*Bits(4, plain.Lanes)/8

	if a, b := plain.Step(workers, link).Seconds(), quantized.Step(workers, link).Seconds(); b > 0.95*a {
		t.Errorf("a step takes %.2f s, and %.2f s with quantized gradients", a, b)
	}
}

func TestRefinedEstimatesNeverRiseWithTheBandwidth(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 200 {
		elements, workers := math.Pow(10, 4+4*random.Float64()), slices.Repeat([]Worker{{Threads: 1 << random.IntN(5)}}, 2+random.IntN(30))
		work := elements * math.Pow(10, 2+3*random.Float64())
		j := Job{Lanes: 32, Forward: work, Backward: 2 * work, Bytes: 4 * elements, Exchanges: 10 * random.IntN(2), LocalSteps: 16 * random.IntN(2),
			Divided: work * float64(random.IntN(2)), GatherBytes: elements}
		if width := []int{32, 8, 4}[random.IntN(3)]; width < 32 {
			j.Packed, j.Bytes = elements, elements*Bits(width, j.Lanes)/8
		}

		link, before := Link{Latency: time.Duration(math.Pow(10, 4+4*random.Float64())), Refined: true}, math.Inf(1)
		for link.BitsPerSecond = 1e6; link.BitsPerSecond < 1e11; link.BitsPerSecond *= 1.1 {
			after := j.Step(workers, link).Seconds()
			if after > before*(1+1e-9) {
				t.Fatalf("a step of %+v on %d workers takes %g s with %+v, but %g s on a slower link", j, len(workers), after, link, before)
			}
			before = after
		}
	}
}
