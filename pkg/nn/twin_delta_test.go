package nn

import (
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

type (
	causalConv struct{ features, kernel int }
	deltaRule  struct{ heads, keyHeads, keyWidth, valueWidth int }
)

func (l *layer64) causalConv(f causalConv) {
	steps, features, kernel := len(l.y)/f.features/l.b.Len(), f.features, f.kernel
	for i := range l.y {
		for d := 0; d < kernel && d <= i/features%steps; d++ {
			l.y[i] += l.p[0][i%features*kernel+kernel-1-d] * l.x[0][i-d*features]
		}
	}
}

// deltaRule is the recurrence, position by position.
func (l *layer64) deltaRule(f deltaRule) {
	heads, keyHeads, keyWidth, width := f.heads, f.keyHeads, f.keyWidth, f.valueWidth
	steps, stride := len(l.x[1])/heads/l.b.Len(), 2*keyHeads*keyWidth+heads*width
	unit := func(x []float64) (y []float64) {
		for _, v := range x {
			y = append(y, v/math.Sqrt(dot64(x, x)+1e-6))
		}
		return y
	}
	for h := range heads {
		var state []float64 // (width, keyWidth)
		for t := range steps * l.b.Len() {
			if t%steps == 0 {
				state = make([]float64, width*keyWidth)
			}
			x, shared := l.x[0][t*stride:], h/(heads/keyHeads)
			q, k := unit(x[shared*keyWidth:][:keyWidth]), unit(x[(keyHeads+shared)*keyWidth:][:keyWidth])
			alpha := math.Exp(-math.Exp(l.p[0][h]) * softplus64(l.x[1][t*heads+h]+l.p[1][h]))
			for j, v := range x[2*keyHeads*keyWidth+h*width:][:width] {
				s := state[j*keyWidth:][:keyWidth]
				u := sigmoid64(l.x[2][t*heads+h]) * (v - alpha*dot64(k, s))
				for i := range s {
					s[i] = alpha*s[i] + k[i]*u
				}
				l.y[(t*heads+h)*width+j] = dot64(q, s) / math.Sqrt(float64(keyWidth))
			}
		}
	}
}

// Heads of a real width are divided among threads, and take other paths through the kernels than tiny ones.
func TestWideLinearAttentionOnEveryMachine(t *testing.T) {
	in := classInput(3, 70, 4)
	plan := mustPlan(t, classSpec(2, layers(l("dense", "units", 4, "name", "g"), l("dense", "units", 2*2*128+4*32), l("causal_conv", "name", "x"),
		l("gated_delta_rule", "heads", 4, "key_heads", 2, "key_width", 128, "from", from("x", "g", "g")), l("sequence_pool"), l("dense", "units", 3))), in)
	var first []Tensor
	for i, isa := range append(tensor.ISAs(), "") {
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{ISA: isa, Threads: 1 + i}), plan, 2, 2)
		if err != nil {
			t.Fatal(err)
		}
		tr.Init()
		if _, _, err := step([]*Trainer{tr}, []*Batch{makeBatch(in, 0, 1, 1)}); err != nil {
			t.Fatal(err)
		}
		if first == nil {
			first = tr.State()
		}
		if !slices.EqualFunc(first, tr.State(), func(a, b Tensor) bool { return slices.Equal(a.F32, b.F32) }) {
			t.Errorf("%q with %d threads gives other bits", isa, 1+i)
		}
	}
}
