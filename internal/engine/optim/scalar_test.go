package optim

import (
	"cmp"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// scalarRule is a rule with the loop that defines its bits. Released jobs were trained with these loops.
type scalarRule interface {
	Rule
	scalar(u *Update)
}

func (o RMSProp) scalar(u *Update) {
	o.Momentum = cmp.Or(float32(u.Momentum), o.Momentum)
	v, decay := u.Slots[0][:len(u.W)], u.decay(o.Decay)
	lr := u.LR / (1 + float32(o.LRDecay*float32(u.T-1)))
	for i, w := range u.W {
		g := u.G[i] + float32(decay*w)
		v[i] = float32(o.Rho*v[i]) + float32(o.Rest*float32(g*g))
		square := v[i] + o.Initial
		if o.Centred {
			a := u.Slots[1]
			a[i] = float32(o.Rho*a[i]) + float32(o.Rest*g)
			square = max(square-float32(a[i]*a[i]), 0) // rounding may make it negative
		}
		d := g / (float32(math.Sqrt(float64(square))) + o.Epsilon)
		if o.Momentum > 0 {
			m := u.Slots[o.momentumSlot()]
			m[i] = float32(o.Momentum*m[i]) + d
			d = m[i]
		}
		u.W[i] = w - float32(lr*d)
	}
}

func (o Adadelta) scalar(u *Update) {
	v, moved, decay := u.Slots[0][:len(u.W)], u.Slots[1][:len(u.W)], u.decay(o.Decay)
	for i, w := range u.W {
		g := u.G[i] + float32(decay*w)
		v[i] = float32(o.Rho*v[i]) + float32(o.Rest*float32(g*g))
		d := g * float32(math.Sqrt(float64((moved[i]+o.Epsilon)/(v[i]+o.Epsilon))))
		moved[i] = float32(o.Rho*moved[i]) + float32(o.Rest*float32(d*d))
		u.W[i] = w - float32(u.LR*d)
	}
}

func scalarRules() map[string]scalarRule {
	return map[string]scalarRule{
		"rmsprop":          RMSProp{Rho: 0.99, Rest: 0.01, Epsilon: 1e-8},
		"momentum":         RMSProp{Rho: 0.9, Rest: 0.1, Epsilon: 1e-8, Momentum: 0.9, Decay: 0.01},
		"centred":          RMSProp{Rho: 0.1, Rest: 0.9, Epsilon: 1e-8, Centred: true},
		"centred-momentum": RMSProp{Rho: 0.9, Rest: 0.1, Epsilon: 1e-3, Centred: true, Momentum: 0.5, Decay: 0.01},
		"adagrad":          RMSProp{Rho: 1, Rest: 1, Epsilon: 1e-10, Initial: 0.1, LRDecay: 0.3},
		"adadelta":         Adadelta{Rho: 0.9, Rest: 0.1, Epsilon: 1e-6, Decay: 0.01},
	}
}

// firstUpdate returns the same random weights and gradient on each call.
func firstUpdate(t testing.TB, config tensor.Config, rule Rule, n int) *Update {
	eng, err := tensor.New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(eng.Close)

	u := &Update{Engine: eng, T: 1, LR: 0.01, Decay: 0.5}
	r := rand.New(rand.NewPCG(1, 2))
	for range n {
		u.W = append(u.W, float32(r.NormFloat64()))
		u.G = append(u.G, float32(r.NormFloat64()))
	}
	for range rule.Slots() {
		u.Slots = append(u.Slots, make([]float32, n))
	}
	return u
}

// The gradient is constant, so the variance of the centred rule soon rounds to either side of 0.
func TestKernelsMatchTheScalarRules(t *testing.T) {
	extremes := []float32{0, float32(math.Copysign(0, -1)), 1e-44, -1e-21, 3e19, -3e38, float32(math.Inf(1)), float32(math.NaN())}
	for name, rule := range scalarRules() {
		for _, isa := range tensor.ISAs() {
			train := func(update func(*Update)) [][]float32 {
				u := firstUpdate(t, tensor.Config{ISA: isa, Threads: 2}, rule, 1003)
				for i := range len(extremes) * len(extremes) {
					u.W[i], u.G[i] = extremes[i/len(extremes)], extremes[i%len(extremes)]
				}
				for ; u.T <= 20; u.T++ {
					if u.T > 10 && TakesMomentum(rule) {
						u.Momentum = 0.8
					}
					update(u)
				}
				return append(u.Slots, u.W)
			}

			want := train(rule.scalar)
			for array, got := range train(rule.Update) {
				for i, x := range got {
					y := want[array][i]
					bothNaN := math.IsNaN(float64(x)) && math.IsNaN(float64(y))
					if math.Float32bits(x) != math.Float32bits(y) && !bothNaN {
						t.Fatalf("%s on %s: element %d of array %d is %g, want %g", name, isa, i, array, x, y)
					}
				}
			}
		}
	}
}

func BenchmarkUpdate(b *testing.B) {
	const weights = 1 << 20
	for name, rule := range scalarRules() {
		run := func(kind, isa string, update func(*Update)) {
			b.Run(name+"/"+kind, func(b *testing.B) {
				u := firstUpdate(b, tensor.Config{ISA: isa, Threads: 1}, rule, weights)
				update(u)

				began := machine.CPUTime()
				for b.Loop() {
					update(u)
				}
				b.ReportMetric(float64(machine.CPUTime()-began)/float64(b.N)/weights, "cpu-ns/weight")
			})
		}

		run("scalar", "", rule.scalar)
		for _, isa := range tensor.ISAs() {
			run(isa, isa, rule.Update)
		}
	}
}
