package tensor

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestRoundsCoverTheirInterval(t *testing.T) {
	e := &Engine{threads: 2}
	for size := 1; size < 100; size++ {
		for _, unit := range []int{1, 16} {
			all, n, at := interval{3, 3 + size}, e.roundsOf(size), 3
			for i := range n {
				r := all.round(i, n, unit)
				if r.from != at || r.len() < flag(unit == 1) || r.to < all.to && r.len()%unit != 0 {
					t.Fatalf("round %d of %d of %v in units of %d is %v", i, n, all, unit, r)
				}
				at = r.to
			}
			if at != all.to {
				t.Fatalf("%d rounds of %v in units of %d end at %d", n, all, unit, at)
			}
		}
	}
}

// TestImagesAreCutIntoRounds checks that two threads get more than two parts, and compute what one does.
// The parts run backwards, which shows if one writes behind its end.
func TestImagesAreCutIntoRounds(t *testing.T) {
	all := engines(t, 1)
	one, r := all[len(all)-1], rand.New(rand.NewPCG(1, 2))
	two, err := New(Config{Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer two.Close()
	var parts int
	two.Serialize(func(n int, part func(int)) {
		for parts = n; n > 0; n-- {
			part(n - 1)
		}
	})
	for _, c := range []Conv{
		{N: 32, InC: 48, OutC: 136, H: 5, W: 5, KH: 1, KW: 1},
		{N: 32, InC: 48, OutC: 136, H: 9, W: 10, KH: 1, KW: 1, StrideH: 2, StrideW: 2},
		{N: 32, InC: 48, OutC: 48, H: 7, W: 7, KH: 3, KW: 3, PadH: 1, PadW: 1, Groups: 3},
	} {
		sizeX, sizeY, sizeW := c.full().size()
		x, dy, w := usual(r, sizeX), usual(r, sizeY), usual(r, sizeW)
		norm := ChannelNorm{Channels: Channels{Rows: c.N, Count: c.OutC, Plane: c.OutH() * c.OutW()}, X: dy, Mean: usual(r, c.OutC), Variance: usual(r, c.OutC)}
		for name, op := range map[string]func(e *Engine, dst []float32){
			"y":    func(e *Engine, y []float32) { e.ConvForward(y, x, w, nil, c, ActNone) },
			"dx":   func(e *Engine, dx []float32) { e.ConvBackwardInput(dx, dy, w, c) },
			"dw":   func(e *Engine, dw []float32) { e.ConvBackwardWeightLanes(&Grad{Float: dw}, x, dy, c, []int{0, c.N}) },
			"norm": func(e *Engine, y []float32) { e.ChannelNormForward(y, norm) },
		} {
			want, got := make([]float32, sizeX+sizeY), make([]float32, sizeX+sizeY)
			op(one, want)
			parts = 0
			op(two, got)
			if equal := slices.EqualFunc(got, want, same); !equal || parts <= 2 && (name != "dw" || c.StrideW == 0) {
				t.Errorf("%s of %+v has %d parts; equal to one thread's: %v", name, c, parts, equal)
			}
		}
	}
}
