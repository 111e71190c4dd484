package nn

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// randomResidual returns a network of convolutions and norms with random shortcuts. Some layers
// are frozen. Every fourth network is the discriminator of a GAN, which runs several passes.
func randomResidual(seed uint64) checkedNetwork {
	in := classInput(3, 1, 4, 4)
	d := drawing{r: rand.New(rand.NewPCG(seed, 2)), input: Value{Shape: in.Features[0].Shape}}
	conv := l("conv2d", "filters", 2, "same", true)
	kinds := [][]any{conv, conv, l("batch_norm"), l("batch_norm"), l("add"), l("add"), l("relu"), l("tanh"), l("dropout"),
		l("conv2d", "filters", 2, "same", true, "lr_factor", 0), l("batch_norm", "lr_factor", 0),
		l("conv_transpose2d", "filters", 2, "kernel", 3, "stride", 1, "padding", 1)}
	for range 14 {
		d.add(kinds[d.r.IntN(len(kinds))])
	}
	d.add(l("flatten"))
	if seed%4 == 3 {
		d.add(l("dense", "units", 1))
		gan := networks()["gan"]
		gan.spec.Recipe.Fields["discriminator"] = d.model
		return gan
	}
	d.add(l("dense", "units", 3))
	spec := classSpec(2, d.model)
	spec.Exact = seed%3 > 0
	return checkedNetwork{spec, in}
}

// A trainer that exchanges nothing postpones nothing, so it serves as the reference.
func TestPostponingChangesNoBit(t *testing.T) {
	seeds, postponed := tier.Below(tier.CI, 60, 200), 0
	for seed := range uint64(seeds) {
		n := randomResidual(seed)
		plan := mustPlan(t, n.spec, n.in)
		prompt, late := newTrainer(t, plan, 5, 2), newTrainer(t, plan, 5, 2)
		late.ShareWith(func([]int32) error {
			if late.exec.run.Back.Postponed.N != nil {
				postponed++
			}
			if seed%5 < 3 {
				late.CatchUp()
			}
			return nil
		})
		for _, tr := range []*Trainer{prompt, late} {
			if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(n.in, 0, 3, 2)}); err != nil {
				t.Fatal(err)
			}
		}
		if name := differing(prompt, late); name != "" {
			t.Fatalf("seed %d: %s differs:\n%s", seed, name, n.describe())
		}
	}
	if postponed < seeds/2 {
		t.Errorf("work was postponed only %d times", postponed)
	}
}

// The second convolution fills buckets 0 to 7, which are therefore final only after the next exchange.
// All ranks must agree on that, even one without records. Another sequence needs a new edition.
func TestPostponedBucketFollowsTheExchange(t *testing.T) {
	in, conv := classInput(3, 1, 2, 2), l("conv2d", "filters", 176, "same", true)
	plan := mustPlan(t, classSpec(2, layers(conv, l("batch_norm"), conv, l("flatten"), l("dense", "units", 3))), in)
	for lane := range 2 {
		tr, b := newTrainer(t, plan, 2, 1), pick(in, makeBatch(in, 0, 2, 0), lane)
		var sums []string
		tr.ShareWith(func([]int32) error {
			sums = append(sums, "exchange")
			return nil
		})
		err := tr.Gradient(b, func(i int) { sums = append(sums, fmt.Sprint(i)) })
		if got, want := strings.Join(sums, " "), "exchange exchange 0 1 2 3 4 5 6 7 8"; err != nil || got != want {
			t.Errorf("%d records: sums %q, %v; want %q", b.Len(), got, err, want)
		}
	}
}

func TestNoPostponingPastALayerThatSpends(t *testing.T) {
	for until, between := range map[int][]any{1: l("dense", "units", 4), 3: l("gru", "units", 4)} {
		conv := l("conv1d", "filters", 2)
		model := layers(conv, l("batch_norm"), between, conv, l("flatten"), l("dense", "units", 3))
		if got := mustPlan(t, classSpec(2, model), classInput(3, 2, 6)).g.PostponedUntil(3); got != until {
			t.Errorf("after %s: postponed until node %d, want %d", between[0], got, until)
		}
	}
}

func TestPostponingAllocatesNothing(t *testing.T) {
	n := networks()["residual norms"]
	tr, b := newTrainer(t, mustPlan(t, n.spec, n.in), 8, 2), makeBatch(n.in, 0, 4, 4)
	tr.ShareWith(func([]int32) error {
		tr.CatchUp()
		return nil
	})
	allocs := alloctest.PerRun(5, func() {
		if err := tr.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > 0 {
		t.Errorf("%v allocations per step", allocs)
	}
}
