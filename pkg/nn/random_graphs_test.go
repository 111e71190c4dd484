package nn

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// Random graphs with several outputs, ties and frozen layers follow the gradient of their loss,
// and give the same bits when one rank has no records.
func TestRandomGraphsWithSeveralOutputs(t *testing.T) {
	tier.Compute(t)
	in := inputOf(Value{Shape: []int{3}}, Target{Kind: TargetValue, Shape: []int{3}})
	for seed := range uint64(60) {
		spec := randomGraph(rand.New(rand.NewPCG(seed, 2)))
		plan, err := NewPlan(spec, in)
		if err != nil {
			continue
		}
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			tr, b := newTrainer(t, plan, 8, 3), makeBatch(in, 0, 5, 0, 3)
			for i, y := range b.Targets[0].F32 {
				b.Targets[0].F32[i] = (y + 1) / 2
			}
			lossAt := func(i int, delta float32) float64 {
				tr.Init()
				tr.params.Flat[i] += delta
				o, _, err := step([]*Trainer{tr}, []*Batch{b})
				if err != nil {
					t.Fatal(err)
				}
				return o.Loss
			}
			start := slices.Clone(tr.params.Flat)
			lossAt(0, 0)
			ranks := []*Trainer{newTrainer(t, plan, 8, 1), newTrainer(t, plan, 8, 1), newTrainer(t, plan, 8, 1)}
			if _, _, err := step(ranks, []*Batch{pick(in, b, 0), pick(in, b, 1), pick(in, b, 2)}); err != nil {
				t.Fatal(err)
			}
			sameState(t, tr, ranks[1])
			for i, w := range slices.Clone(tr.params.Flat[:plan.g.Trained]) {
				const h = 2e-3
				if got, want := float64(start[i]-w), (lossAt(i, h)-lossAt(i, -h))/(2*h); math.Abs(got-want) > 5e-3*(1+math.Abs(want)) {
					t.Fatalf("gradient %d is %v, want %v\n%s%v", i, got, want, checkedNetwork{spec, in}.describe(), spec.Outputs)
				}
			}
		})
	}
}

// randomGraph returns layers of width 3. Those that no layer reads are outputs, as are some others.
func randomGraph(r *rand.Rand) Spec {
	spec := classSpec(3, layers(l("dense", "units", 3, "name", "n0")))
	spec.Loss, spec.Metrics, spec.Optimizer = Node{}, nil, makeNode("sgd", "lr", 1.0)
	read := map[string]bool{}
	for i := 1; i < 7; i++ {
		recent, other := fmt.Sprint("n", max(i-1-r.IntN(2), 0)), fmt.Sprint("n", r.IntN(i))
		all := [][]any{l("dense", "units", 3), l("dense", "units", 3, "tie", "n0"), l("dense", "units", 3, "lr_factor", 0.0),
			l("tanh"), l("sigmoid"), l("flatten"), l("batch_norm", "epsilon", 0.1), l("add", "from", from(recent, other))}
		n := makeNode(all[r.IntN(len(all))]...)
		if n.Name = fmt.Sprint("n", i); n.From == nil {
			n.From = from(recent)
		}
		for _, name := range n.From {
			read[name] = true
		}
		spec.Model = append(spec.Model, n)
	}
	for _, n := range spec.Model {
		for _, loss := range []string{"mse", "binary_cross_entropy"} {
			if r.IntN(6) == 0 || !read[n.Name] && loss != "mse" {
				spec.Outputs, read[n.Name] = append(spec.Outputs, Output{From: n.Name, Loss: makeNode(loss), Weight: 0.5 + r.Float64()}), true
			}
		}
	}
	return spec
}

// A sigmoid that is part of one loss is not computed, so another loss cannot read it.
func TestALayerHasOneLoss(t *testing.T) {
	spec := classSpec(1, layers(l("dense"), l("sigmoid", "name", "p")))
	spec.Loss, spec.Metrics = Node{}, nil
	spec.Outputs = []Output{{From: "p", Loss: makeNode("binary_cross_entropy")}, {From: "p", Loss: makeNode("mse")}}
	_, err := NewPlan(spec, inputOf(Value{Shape: []int{3}}, Target{Kind: TargetValue}))
	if err == nil || !strings.Contains(err.Error(), "already uses the layer") {
		t.Errorf("error %v", err)
	}
}
