package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pairsOfIDs returns a recommender with a large table for each column, and its
// batches. Ids repeat within and across lanes.
func pairsOfIDs(tokens, dim int, optimizer Node) (Spec, Input, func(step int) *Batch) {
	in := inputOf(Value{Shape: []int{2}, Tokens: tokens}, Target{Kind: TargetClass, Classes: 3})
	spec := classSpec(3, layers(l("embedding", "dim", dim, "column", 0, "name", "a"), l("embedding", "dim", dim, "column", 1, "from", []string{"input"}, "name", "b"),
		l("concat", "from", []string{"a", "b"}), l("dense", "units", 3)))
	spec.Optimizer, spec.GlobalBatch = optimizer, 18
	return spec, in, func(step int) *Batch {
		b := makeBatch(in, step, 6, 5, 6*(step%2))
		for i := 0; i < len(b.Inputs[0].I32); i += 3 {
			b.Inputs[0].I32[i] %= 7
		}
		b.Inputs[0].I32[1] = int32(in.Features[0].Tokens - 1)
		return b
	}
}

// trainOnRanks takes three steps with the given lanes on each rank.
func trainOnRanks(t *testing.T, plan *Plan, batch func(step int) *Batch, rows int, lanes ...[]int) *Trainer {
	t.Helper()
	var ranks []*Trainer
	for _, own := range lanes {
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{Threads: len(lanes)}), plan, rows, len(own))
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		ranks = append(ranks, tr)
	}
	for s := range 3 {
		var parts []*Batch
		for _, own := range lanes {
			parts = append(parts, pick(plan.g.In, batch(s), own...))
		}
		if _, err := ranks[0].Underflow(parts[0]); err != nil {
			t.Fatal(err)
		}
		if _, _, err := step(ranks, parts); err != nil {
			t.Fatal(err)
		}
	}
	return ranks[len(ranks)-1]
}

// Under a dense optimizer, a sparse gradient gives the state of a dense one, on any number of ranks
// and threads. Quantized gradients are bit-identical until their blocks are rounded.
func TestSparseGradientsChangeNoBit(t *testing.T) {
	tier.Compute(t)
	for _, c := range tier.Sample(t, tier.CI, 4, []struct {
		dim, bits int
		optimizer Node
	}{
		{24, 32, makeNode("adamw", "ema", 0.9, "clip_norm", 0.01)},
		{24, 32, makeNode("lamb")},
		{24, 32, makeNode("sgd", "momentum", 0.9, "l1", 0.01, "clip_value", 0.01, "clip_norm", 0.05, "max_norm", 0.5)},
		{24, 32, makeNode("adam", "weight_decay", 0.1)},
		{40, 32, makeNode("adam", "max_norm", 0.5)},
		{24, 16, makeNode("sgd", "momentum", 0.9, "l1", 0.01, "clip_value", 0.01, "clip_norm", 0.05, "max_norm", 0.5)},
		{40, 8, makeNode("adam", "max_norm", 0.5)},
		{12, 8, makeNode("sgd")},
		{40, 4, makeNode("adam")},
	}) {
		t.Run(fmt.Sprint(c.optimizer.Kind, c.bits), func(t *testing.T) {
			spec, in, batch := pairsOfIDs(graph.MinSparse/c.dim+1, c.dim, c.optimizer)
			spec.GradientBits = c.bits
			sparse := mustPlan(t, spec, in)
			spec.GlobalBatch = 0
			dense := mustPlan(t, spec, in)
			if sparse.g.Dense != 6*c.dim+3 || dense.g.Dense != dense.g.Trained {
				t.Fatalf("dense gradients of %d and %d elements", sparse.g.Dense, dense.g.Dense)
			}
			if c.bits < 32 { // other rows share a block, and are rounded with each other
				sameLaneSums(t, dense, sparse, batch)
				if c.optimizer.Kind == "sgd" { // whose update is proportional to the gradient
					nearMoves(t, newTrainer(t, dense, 18, 3), trainOnRanks(t, dense, batch, 18, []int{0, 1, 2}), trainOnRanks(t, sparse, batch, 18, []int{0, 1, 2}))
				}
				dense = sparse // what remains is that the ranks do not matter
			}
			want := trainOnRanks(t, dense, batch, 18, []int{0, 1, 2})
			sameState(t, want, trainOnRanks(t, sparse, batch, 6, []int{0, 1, 2})) // lane after lane
			sameState(t, want, trainOnRanks(t, sparse, batch, 12, []int{0, 1}, []int{2}))
		})
	}
}

// The optimizer skips the state of rows that no step has looked up. A trainer that is given another trainer's state must
// find the rows that the other one has looked up.
func TestRestoredRowsKeepTheirMomentum(t *testing.T) {
	const dim = 256 // The state of rows this wide is allocated separately.
	spec, in, batch := pairsOfIDs(graph.MinSparse/dim+1, dim, makeNode("adamw"))
	sparse := mustPlan(t, spec, in)
	spec.GlobalBatch = 0
	want, got := newTrainer(t, mustPlan(t, spec, in), 18, 3), newTrainer(t, sparse, 18, 3)
	train := func(tr *Trainer, steps ...int) {
		t.Helper()
		for _, s := range steps {
			if _, _, err := step([]*Trainer{tr}, []*Batch{batch(s)}); err != nil {
				t.Fatal(err)
			}
		}
	}

	train(want, 0, 1)
	train(got, 2)
	if err := got.SetState(want.State()); err != nil {
		t.Fatal(err)
	}
	train(want, 3, 4)
	train(got, 3, 4)
	sameState(t, want, got)

	want.Init()
	got.Init()
	sameState(t, want, got)
}

// sameLaneSums checks that from the same state, in each of three steps, the quantized lanes of two plans have the same sums.
func sameLaneSums(t *testing.T, dense, sparse *Plan, batch func(step int) *Batch) {
	t.Helper()
	want, got := newTrainer(t, dense, 18, 3), newTrainer(t, sparse, 18, 3)
	for s := range 3 {
		if _, _, err := step([]*Trainer{got}, []*Batch{batch(s)}); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(want.SetState(got.State()), want.Gradient(batch(s+1), nil), got.Gradient(batch(s+1), nil)); err != nil {
			t.Fatal(err)
		}
		wanted := meanGradients(want)
		for j, g := range meanGradients(got) {
			if !slices.Equal(g, wanted[j]) || got.grad.Eng.MaxAbs(g) == 0 {
				t.Errorf("step %d: the sparse gradient of %s is zero, or differs from the dense one", s+1, sparse.g.Params[j].FullName)
			}
		}
	}
}

// nearMoves checks that two trainers have moved every parameter from the start alike, within 5 % of the move's norm.
// Each has an error of at most 3 % in int8 (TestErrorOfQuantizedSums), and two independent ones add up to 4.3 %.
func nearMoves(t *testing.T, start, want, got *Trainer) {
	t.Helper()
	for _, j := range start.plan.g.Order {
		p := &start.plan.g.Params[j]
		var move, difference float64
		for i := p.Offset; i < p.Offset+p.Size(); i++ {
			move = math.Hypot(move, float64(want.params.Flat[i]-start.params.Flat[i]))
			difference = math.Hypot(difference, float64(want.params.Flat[i]-got.params.Flat[i]))
		}
		if !(difference < 0.05*move) {
			t.Errorf("%s moves by %g, and differs by %g", p.FullName, move, difference)
		}
	}
}

func TestSparseGradientsWithLocalSteps(t *testing.T) {
	spec, in, batch := pairsOfIDs(11000, 24, makeNode("sgd"))
	spec = localSpec(spec)
	spec.Optimizer = makeNode("sgd", "momentum", 0.5)
	var trainers []*Trainer
	for _, spec.GlobalBatch = range []int{0, 18} {
		tr := newTrainer(t, mustPlan(t, spec, in), 6, 3)
		r := tr.Replicas()
		for round := range 2 {
			for i := range 6 {
				if err := r.Step(pick(in, batch(2*round+i%2), i/2)); err != nil {
					t.Fatal(err)
				}
			}
			if err := r.Gradient(nil, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := r.Commit(); err != nil {
				t.Fatal(err)
			}
		}
		trainers = append(trainers, tr)
	}
	if trainers[1].grad.Sparse == nil {
		t.Fatal("no table is sparse")
	}
	sameState(t, trainers[0], trainers[1])
}

// A lazy step changes the rows that it looks up and no others, whatever the optimizer and its options.
func TestLazyUpdatesTouchedRows(t *testing.T) {
	for _, kind := range []string{"sgd", "adam", "adamw", "lion", "rmsprop", "adagrad", "adadelta"} {
		spec, in, batch := pairsOfIDs(100, 8, makeNode(kind, "lazy", true, "weight_decay", 0.1, "l1", 0.01, "clip_norm", 1, "max_norm", 0.1))
		plan := mustPlan(t, spec, in)
		tr := trainOnRanks(t, plan, batch, 18, []int{0, 1, 2})
		sameState(t, tr, trainOnRanks(t, plan, batch, 6, []int{0}, []int{1}, []int{2}))
		before, b := tr.State(), batch(3)
		for i := range before {
			before[i].F32 = slices.Clone(before[i].F32)
		}
		if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
			t.Fatal(err)
		}
		for i, now := range tr.State() {
			for row := 0; strings.HasSuffix(now.Name, "b.weight") && row < in.Features[0].Tokens; row++ {
				touched := false
				for r := range b.Len() {
					touched = touched || int(b.Inputs[0].I32[2*r+1]) == row
				}
				if changed := !slices.Equal(now.F32[8*row:][:8], before[i].F32[8*row:][:8]); changed != touched {
					t.Errorf("%s: row %d of %s: changed %t, looked up %t", kind, row, now.Name, changed, touched)
				}
			}
		}
	}
}

// The all-reduce and the memory of a gradient do not grow with the table, and a step allocates nothing.
func TestSparseCost(t *testing.T) {
	for _, bits := range []int{32, 8} {
		spec, in, batch := pairsOfIDs(20000, 32, makeNode("sgd", "lazy", true))
		spec.GradientBits = bits
		plan, b := mustPlan(t, spec, in), batch(1)
		tr := newTrainer(t, plan, 18, 3)
		if allocs := alloctest.PerRun(5, func() {
			if err := tr.Gradient(b, nil); err != nil {
				t.Fatal(err)
			}
			if _, err := tr.Commit(); err != nil {
				t.Fatal(err)
			}
		}); allocs > 0 {
			t.Errorf("%d bits: a step allocates %v times", bits, allocs)
		}
		if err := tr.Gradient(b, nil); err != nil {
			t.Fatal(err)
		}
		words, sent := 0, 0
		for _, bucket := range tr.Buckets() {
			if words += len(bucket.Int); bits < 32 { // as the all-gather sends it
				bitpack.Round(bucket.Int, bucket.Bits)
				sent += len(bitpack.Append(nil, bucket.Int))
			}
		}
		if most := 2*18*32 + 195; words > most || sent > most*bits/8 || plan.Updated() != most {
			t.Errorf("%d bits: %d words in the buckets, %d bytes packed, %d parameters updated", bits, words, sent, plan.Updated())
		}
		if extra := plan.Memory(18, 3) / float64(4*plan.g.Size); extra > 1.1 {
			t.Errorf("%d bits: the trainer takes %.2f times its parameters", bits, extra)
		}
	}
}

func TestLazyLimits(t *testing.T) {
	in := inputOf(Value{Shape: []int{1}, Tokens: 9}, Target{Kind: TargetClass, Classes: 9})
	spec := classSpec(1, layers(l("embedding", "dim", 4, "name", "words"), l("flatten"), l("dense", "units", 9, "tie", "words")))
	spec.Optimizer = makeNode("adam", "lazy", true)
	if plan := mustPlan(t, spec, in); plan.g.Dense != plan.g.Trained || !strings.Contains(plan.Warnings().Error(), "lazy has no effect") {
		t.Errorf("a tied table: %d of %d dense, warnings %v", plan.g.Dense, plan.g.Trained, plan.Warnings())
	}
	delete(spec.Model[2].Fields, "tie")
	spec.GlobalBatch = 2
	if err := newTrainer(t, mustPlan(t, spec, in), 3, 1).Gradient(makeBatch(in, 0, 3), nil); !strings.Contains(fmt.Sprint(err), "Spec.GlobalBatch allows at most 2") {
		t.Errorf("too many records: %v", err)
	}
	spec.Optimizer.Fields["ema"] = 0.9
	if _, err := NewPlan(spec, in); !strings.Contains(fmt.Sprint(err), "does not work with lazy") {
		t.Errorf("with ema: %v", err)
	}
}

func TestLargeTableOfOneColumnWarns(t *testing.T) {
	for tokens, want := range map[int]int{layer.LargeTable / 64: 2, layer.LargeTable/64 - 1: 0} {
		spec, in, _ := pairsOfIDs(tokens, 64, makeNode("sgd"))
		warnings := mustPlan(t, spec, in).Warnings()
		if len(warnings) != want || want > 0 && !strings.Contains(warnings.Error(), "data.inputs") {
			t.Errorf("%d ids: got %v, want %d warnings", tokens, warnings, want)
		}
	}
}
