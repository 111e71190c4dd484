package optim

import (
	"math"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// stateAfterDeath returns the state of a rule whose weights get one gradient and then none, as those of a dead unit do.
func stateAfterDeath(t *testing.T, isa string, rule Rule, floor float32) []float32 {
	const weights, steps = 37, 1500
	eng, err := tensor.New(tensor.Config{ISA: isa, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()

	u := Update{Engine: eng, W: make([]float32, weights), G: make([]float32, weights), Direction: make([]float32, weights), LR: 0.01, Floor: floor}
	for range rule.Slots() {
		u.Slots = append(u.Slots, make([]float32, weights))
	}
	for i := range u.G {
		u.G[i] = float32(i) - 18.5
	}
	for u.T = 1; u.T <= steps; u.T++ {
		rule.Update(&u)
		clear(u.G)
	}
	return slices.Concat(u.Slots...)
}

func TestNoStateStaysSubnormal(t *testing.T) {
	adam := Adam{Beta1: 0.9, Beta2: 0.9, Epsilon: 1e-8}
	rules := map[string]Rule{
		"adam": adam, "lamb": LAMB(adam), "muon": Muon{Momentum: 0.9},
		"sgd": SGD{Momentum: 0.9}, "nesterov": SGD{Momentum: 0.9, Nesterov: true},
		"lion":     Lion{Beta1: 0.9, Rest1: 0.1, Beta2: 0.9, Rest2: 0.1},
		"rmsprop":  RMSProp{Rho: 0.9, Rest: 0.1, Epsilon: 1e-8, Centred: true, Momentum: 0.9},
		"adadelta": Adadelta{Rho: 0.9, Rest: 0.1, Epsilon: 1e-6},
	}
	isSubnormal := func(x float32) bool { return x != 0 && math.Abs(float64(x)) < 0x1p-126 }
	for name, rule := range rules {
		for _, isa := range tensor.ISAs() {
			// Jobs of earlier editions have no floor, and must keep their numbers.
			if !slices.ContainsFunc(stateAfterDeath(t, isa, rule, 0), isSubnormal) {
				t.Errorf("%s with %s: without a floor, the state has no subnormal number", name, isa)
			}
			for _, x := range stateAfterDeath(t, isa, rule, tensor.StateFloor) {
				if math.Float32bits(x) != 0 {
					t.Fatalf("%s with %s: the state holds %v instead of +0", name, isa, x)
				}
			}
		}
	}
}
