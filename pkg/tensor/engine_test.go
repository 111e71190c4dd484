package tensor

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// eachEngine runs f for every instruction set, with one thread and with three.
func eachEngine(t *testing.T, f func(t *testing.T, e *Engine, r *rand.Rand)) {
	for _, e := range append(engines(t, 1), engines(t, 3)...) {
		t.Run(fmt.Sprintf("%s/%d", e.ISA(), e.Threads()), func(t *testing.T) { f(t, e, rand.New(rand.NewPCG(11, 12))) })
	}
}

// usual returns n numbers about 1.
func usual(r *rand.Rand, n int) []float32 {
	x := make([]float32, n)
	for i := range x {
		x[i] = float32(r.NormFloat64())
	}
	return x
}

func TestNewRefuses(t *testing.T) {
	for _, c := range []Config{{ISA: "mmx"}, {Threads: -1}} {
		if _, err := New(c); err == nil {
			t.Errorf("%+v is accepted", c)
		}
	}
}
