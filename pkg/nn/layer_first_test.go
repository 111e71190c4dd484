package nn

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/alloctest"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// encoderSpec returns one block of a transformer, followed by some pooling and a head. Its MLP has the given fields.
func encoderSpec(width int, mlp []any, pooling ...[]any) Spec {
	dense := func(name, from string, more ...any) []any {
		return append(l("dense", "units", width, "name", name, "from", []string{from}), more...)
	}
	block := [][]any{
		l("embedding", "dim", width, "name", "x"),
		dense("q", "x"), dense("k", "x"), dense("v", "x"),
		l("dot_product_attention", "heads", 2, "dropout", 0.1, "name", "attended", "from", []string{"q", "k", "v"}),
		dense("out", "attended"), l("add", "from", []string{"out", "x"}), l("layer_norm", "name", "h"),
		dense("up", "h", mlp...), l("sigmoid", "name", "inner"), dense("down", "inner", mlp...), l("gelu"),
		l("dropout", "name", "mlp"), l("add", "from", []string{"mlp", "h"}), l("layer_norm"),
	}
	return classSpec(2, layers(slices.Concat(block, pooling, [][]any{l("dense", "units", 3)})...))
}

func encoderInput() Input {
	return inputOf(Value{Shape: []int{4}, Tokens: 3}, Target{Kind: TargetClass, Classes: 3})
}

func poolFirst() []any { return l("sequence_pool", "kind", "first", "name", "first") }

func firstOnly(p *Plan) (names []string) {
	for _, n := range p.g.Nodes {
		if n.FirstOnly {
			names = append(names, n.OwnName())
		}
	}
	return names
}

func TestOnlyUnreadPositionsAreSkipped(t *testing.T) {
	for name, c := range map[string]struct {
		pooling [][]any
		want    []string
	}{
		"first":    {[][]any{l("identity"), poolFirst()}, []string{"q", "out", "up", "down"}},
		"mean":     {[][]any{l("sequence_pool")}, nil},
		"reshaped": {[][]any{l("reshape", "shape", []any{2, 16}), poolFirst()}, nil},
		"second reader": {[][]any{poolFirst(), l("sequence_pool", "name", "mean", "from", []string{"h"}),
			l("add", "from", []string{"first", "mean"})}, []string{"up", "down"}},
	} {
		if got := firstOnly(mustPlan(t, encoderSpec(8, nil, c.pooling...), encoderInput())); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v skip positions, want %v", name, got, c.want)
		}
	}
}

func TestSkippingUnreadPositionsChangesNoBit(t *testing.T) {
	for name, mlp := range map[string][]any{"trained": nil, "frozen": l("lr_factor", 0.0), "lora": l("lora_rank", 2, "lora_dropout", 0.1)} {
		for _, length := range []int{0, 4} { // fixed, and variable
			for _, width := range []int{8, 64} {
				t.Run(fmt.Sprint(name, length, width), func(t *testing.T) {
					spec := encoderSpec(width, mlp, poolFirst())
					spec.Int8 = mlp != nil && width == 64
					skippingChangesNoBit(t, spec, length)
				})
			}
		}
	}
}

func skippingChangesNoBit(t *testing.T, spec Spec, length int) {
	in := named(encoderInput(), length > 0)
	skipping, whole := mustPlan(t, spec, in), mustPlan(t, spec, in)
	if len(firstOnly(skipping)) != 4 {
		t.Fatalf("only %v skip positions", firstOnly(skipping))
	}
	for i := range whole.g.Nodes {
		whole.g.Nodes[i].FirstOnly = false
	}

	var b *Batch
	got, want := newTrainer(t, skipping, 16, 2), newTrainer(t, whole, 16, 2)
	for s, rows := range [][]int{{9, 7}, {0, 3}, {1, 5}} {
		b = makeBatch(encoderInput(), s, rows...)
		clear(b.Inputs[0].I32[:4]) // an empty text
		b = inColumns(b, length)
		for _, tr := range []*Trainer{got, want} {
			poison(tr.exec)
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(err)
			}
		}
	}
	sameState(t, got, want)

	var err error
	if n := alloctest.PerRun(3, func() { err = got.Gradient(b, nil) }); n > 0 || err != nil {
		t.Errorf("%v allocations in a step: %v", n, err)
	}
}

func TestMixedSkipsUnreadPositionsOnRequest(t *testing.T) {
	const width = 128
	for _, c := range []struct {
		skip                   bool
		batch, skipping, mixed int
	}{{false, 32, 0, 6}, {true, 32, 4, 2}, {true, 128, 4, 6}} {
		network := func(mixed bool) (Spec, Input) {
			spec := encoderSpec(width, nil, poolFirst())
			spec.Mixed, spec.SkipUnreadPositions = mixed, c.skip
			spec.GlobalBatch = c.batch
			return spec, encoderInput()
		}

		plan := mustPlanOf(t, network, true)
		if len(firstOnly(plan)) != c.skipping || plan.MixedWeights() != c.mixed*width*width {
			t.Errorf("%+v: %v skip positions, and %d weights are mixed", c, firstOnly(plan), plan.MixedWeights())
		}
		mustPredictAlike(t, mustPlanOf(t, network, false), plan)
		int8GradientIsNearFloat32(t, network)
	}
}

func TestMixedWithUnreadPositionsHasOneResult(t *testing.T) {
	for _, batch := range []int{32, 128} {
		spec := encoderSpec(128, nil, poolFirst())
		spec.Mixed, spec.SkipUnreadPositions = true, true
		spec.GlobalBatch = batch
		plan := mustPlan(t, spec, encoderInput())

		one, rank := newTrainer(t, plan, 8, 2), newTrainer(t, plan, 4, 1)
		trainRanks(t, 0, 3, one)
		trainRanks(t, 0, 2, rank, newTrainer(t, plan, 4, 1))

		resumed := succeeded(NewTrainer(newEngineOf(t, tensor.Config{Threads: 3, ISA: "portable"}), plan, 8, 2))(t)
		if err := resumed.SetState(rank.Checkpoint()); err != nil {
			t.Fatal(err)
		}
		trainRanks(t, 2, 3, resumed)
		sameState(t, one, resumed)
	}
}

func TestCostCountsUnreadPositionsAndOutlierChannels(t *testing.T) {
	const width, positions = 256, 4
	forward := func(skip, outliers bool) float64 {
		spec := encoderSpec(width, nil, poolFirst())
		spec.Mixed = true
		spec.SkipUnreadPositions, spec.OutlierChannels = skip, outliers
		return mustPlan(t, spec, encoderInput()).Cost(nil).Forward
	}

	plain := forward(false, false)
	if got, want := plain-forward(true, false), cost.PerMultiplyAdd*4*(positions-1)*width*width; math.Abs(got-want) > 1 {
		t.Errorf("skipping in four layers saves %g operations, want %g", got, want)
	}
	if got, want := forward(false, true)-plain, cost.PerOutlier*6.0*positions*16*width; math.Abs(got-want) > 1 {
		t.Errorf("the outlier channels of six layers add %g operations, want %g", got, want)
	}
}
