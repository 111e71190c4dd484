package nn

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
)

const normChannels = 6

// normTrainer returns a trainer of all lanes for a batch_norm of the input times 1, and the lengths of its exchanges.
func normTrainer(t *testing.T, lanes, rows int) (*Trainer, *[]int) {
	spec := classSpec(lanes, layers(l("dense", "units", normChannels, "bias", false), l("batch_norm"), l("dense", "units", 3, "bias", false)))
	spec.Exact = false // there is no probe, and gradients may have any size
	tr, lengths := newTrainer(t, mustPlan(t, spec, classInput(3, normChannels)), rows, lanes), new([]int)
	clear(tr.params.Values[0])
	for c := range normChannels {
		tr.params.Values[0][c*normChannels+c] = 1
	}
	tr.ShareWith(func(words []int32) error {
		*lengths = append(*lengths, len(words))
		return nil
	})
	return tr, lengths
}

// normBatch returns a record for every lane, with inputs around a mean.
func normBatch(lanes int, mean, spread float32) *Batch {
	b := makeBatch(classInput(3, normChannels), 0, slices.Repeat([]int{1}, lanes)...)
	for i, x := range b.Inputs[0].F32 {
		b.Inputs[0].F32[i] = mean + float32(spread*x)
	}
	return b
}

func TestBatchNormExchangesDoNotGrowWithLanes(t *testing.T) {
	const gathered, three, four = 2*normChannels + 1, 2 + 6*normChannels, 2 + 8*normChannels
	for lanes, want := range map[int]int{1: gathered, 2: 2 * gathered, 3: 3 * gathered, 4: three, 8: three, 63: three, 64: four, 1024: four} {
		tr, lengths := normTrainer(t, lanes, lanes)
		if err := tr.Gradient(normBatch(lanes, 1, 2), nil); err != nil || !slices.Equal(*lengths, []int{want, want}) {
			t.Errorf("%d lanes exchange %v words, want twice %d (%v)", lanes, *lengths, want, err)
		}
		if g := tr.plan.g; len(tr.Stats()) != lanes*(2*g.Layout.Totals+len(g.Params)) {
			t.Errorf("%d lanes have %d words of stats, which include those of the layer", lanes, len(tr.Stats()))
		}
	}
}

// Statistics and gradients are precise at any scale. What the fixed point cannot hold takes another exchange.
func TestBatchNormIsPreciseAtAnyScale(t *testing.T) {
	for name, c := range map[string]struct {
		mean, spread, head float32
		exchanges          int
	}{
		"ordinary":        {0.5, 3, 1, 2},
		"large":           {1000, 1000, 1, 2},
		"small":           {0, 0.01, 1, 2},
		"large mean":      {20000, 0.01, 1, 3},
		"constant":        {3, 0, 1, 3},
		"huge":            {0, 1e15, 1, 3},
		"tiny":            {0, 1e-15, 1, 3},
		"small gradients": {0, 1, 1e-4, 2},
		"tiny gradients":  {0, 1, 1e-20, 3},
		"huge gradients":  {0, 1, 1e9, 3},
	} {
		for _, lanes := range []int{4, 64, 1024} {
			t.Run(fmt.Sprint(name, lanes), func(t *testing.T) {
				b := normBatch(lanes, c.mean, c.spread)
				tr, lengths := normTrainer(t, lanes, lanes)
				got := normGradient(t, tr, b, c.head)
				if len(*lengths) != c.exchanges {
					t.Errorf("exchanges of %v words, want %d", *lengths, c.exchanges)
				}
				checkMoments(t, tr.stats.LayerPooled(&tr.plan.g.Nodes[1], 0), b.Inputs[0].F32)
				if c.mean < 2000*c.spread { // otherwise the gradient is mostly the rounding error of the mean
					one, _ := normTrainer(t, 1, lanes)
					b.Lanes, b.Rows = []int{0}, []int{0, lanes}
					near(t, "gradient of the first layer", got, float64s(normGradient(t, one, b, c.head)), 1e-4)
				}
			})
		}
	}
}

// normGradient multiplies the last layer by head, and returns the gradient of the first, divided by its largest element.
func normGradient(t *testing.T, tr *Trainer, b *Batch, head float32) []float32 {
	tr.grad.Eng.Scale(tr.params.Values[3], head)
	if err := tr.Gradient(b, nil); err != nil {
		t.Fatal(err)
	}
	g := meanGradients(tr)[0]
	tr.grad.Eng.Scale(g, 1/max(slices.Max(g), -slices.Min(g)))
	return g
}

// checkMoments compares pooled statistics with those of x (records, channels).
func checkMoments(t *testing.T, pooled []float64, x []float32) {
	n := float64(len(x) / normChannels)
	for c := range normChannels {
		var mean, variance float64
		for i := c; i < len(x); i += normChannels {
			mean += float64(x[i]) / n
		}
		for i := c; i < len(x); i += normChannels {
			variance += (float64(x[i]) - mean) * (float64(x[i]) - mean) / n
		}
		m, v := pooled[c], pooled[normChannels+c]
		if math.Abs(m-mean) > 0x1p-26*math.Sqrt(variance) || math.Abs(v-variance) > 0x1p-26*variance || pooled[2*normChannels] != n {
			t.Errorf("channel %d has mean %v and variance %v, want %v and %v", c, m, v, mean, variance)
		}
	}
}

// A single lane with an extreme record makes all ranks gather, and they get the result of one rank.
func TestBatchNormRanksAgreeOnExtremeRecords(t *testing.T) {
	in := classInput(3, normChannels)
	plan := mustPlan(t, classSpec(6, layers(l("dense", "units", 4), l("batch_norm"), l("dense", "units", 3))), in)
	whole, ranks := newTrainer(t, plan, 12, 6), []*Trainer{newTrainer(t, plan, 12, 3), newTrainer(t, plan, 12, 2), newTrainer(t, plan, 12, 1)}
	for s, x := range []float64{1, 1e12, 1, math.Inf(1), math.NaN(), 1} {
		b := makeBatch(in, s, 2, 3, 0, 2, 3, 2)
		b.Inputs[0].F32[5*normChannels] = float32(x) // in lane 3
		want, _, alone := step([]*Trainer{whole}, []*Batch{b})
		got, _, err := step(ranks, []*Batch{pick(in, b, 0, 1, 5), pick(in, b, 3, 4), pick(in, b, 2)})
		if failed := !(x < math.MaxFloat32); errors.Is(alone, ErrNotFinite) != failed || fmt.Sprint(err) != fmt.Sprint(alone) || got.Loss != want.Loss {
			t.Fatalf("input %v: three ranks have %+v, %v; one has %+v, %v", x, got, err, want, alone)
		}
		for _, r := range ranks {
			sameState(t, whole, r)
		}
	}
}

func float64s(x []float32) []float64 {
	y := make([]float64, len(x))
	for i, v := range x {
		y[i] = float64(v)
	}
	return y
}
