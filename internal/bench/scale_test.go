package bench_test

import (
	"cmp"
	"context"
	"os/exec"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// scale returns the records of a measurement of the mlp.
func scale(t *testing.T, o bench.ScaleOptions) (got []bench.ScaleResult) {
	t.Helper()
	o.Models, o.Runs, o.RunTime = []string{"mlp"}, 2, cmp.Or(o.RunTime, 10*time.Millisecond)
	o.Rank = func(ctx context.Context, rank int) *exec.Cmd {
		c := rankCommand(ctx, rank)
		c.Env = append(c.Env, asRank+"=scale")
		return c
	}
	if err := bench.Scale(t.Context(), o, func(r any) { got = append(got, r.(bench.ScaleResult)) }); err != nil {
		t.Fatal(err)
	}
	if len(got) != len(o.Workers) {
		t.Fatalf("records %+v, want one for each of %v workers", got, o.Workers)
	}
	return got
}

func TestScale(t *testing.T) {
	tier.From(t, tier.CI)
	got := scale(t, bench.ScaleOptions{Workers: []int{1, 2}, Limit: true})
	one, two := got[0], got[1]
	if one.Workers != 1 || one.Efficiency != 1 || one.EfficiencyLimit != 0 || one.Waiting != 0 || one.RecordsPerSecond <= 0 {
		t.Errorf("one worker: %+v, want efficiency 1 and no waiting", one)
	}
	if two.Workers != 2 || two.Efficiency <= 0 || two.EfficiencyLimit <= 0 || two.Ring <= 0 || two.Waiting <= 0 || two.Waiting >= 1 {
		t.Errorf("two workers: %+v, want a ring and some waiting", two)
	}
}

// TestScaleSends compares the bytes that settings for slow networks send. Packed sums take what their values
// need, so their bits are recorded, beside what the encoding allows. Half of the traffic is the rounded sum, with
// the width and 1/4 bit of headers. The other half is the sum of a worker's eight lanes, with 1/8 bit of headers.
func TestScaleSends(t *testing.T) {
	tier.From(t, tier.All)
	sent := func(o bench.ScaleOptions) float64 {
		o.Workers, o.RunTime = []int{2}, time.Nanosecond // one step in a run, so the bytes do not depend on the clock
		r := scale(t, o)[0]
		if r.RecordsPerSecond <= 0 || r.Gradients == "" || r.LocalSteps != o.LocalSteps {
			t.Errorf("%+v: %+v", o, r)
		}
		return r.SentBytes
	}
	all := sent(bench.ScaleOptions{})
	for name, c := range map[string]struct {
		o     bench.ScaleOptions
		fewer float64
	}{
		// The unit aims at 9.5 bits for 16 lanes, so 8.5 for eight: 8.44 in all, less the blocks of zeros.
		"int8": {bench.ScaleOptions{Gradients: "int8"}, 32 / 8.3},
		// Likewise 16.44 at most: the largest gradient of a lane is kept below 2^15.
		"int16":         {bench.ScaleOptions{Gradients: "int16"}, 32 / 15.7},
		"5 local steps": {bench.ScaleOptions{LocalSteps: 5}, 2.5}, // the momentum is exchanged too
		// A lane has 8 bits, and eight that move alike up to 11: 9.69 at most.
		"5 local steps, int8": {bench.ScaleOptions{LocalSteps: 5, Gradients: "int8"}, 2.5 * 32 / 9.15},
	} {
		if got := all / sent(c.o); got < 0.97*c.fewer || got > 1.01*c.fewer {
			t.Errorf("%s: %.2f times fewer bytes than %.0f, want nearly %v", name, got, all, c.fewer)
		}
	}
}

func TestScaleRefuses(t *testing.T) {
	for _, o := range []bench.ScaleOptions{
		{Models: []string{"none"}}, {Workers: []int{0}}, {Threads: -1}, {Arithmetic: "slow"}, {Gradients: "int7"}, {LocalSteps: -1},
	} {
		if err := bench.Scale(t.Context(), o, func(any) { t.Error("a record") }); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
}
