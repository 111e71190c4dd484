package optim

import (
	"cmp"
	"math"
)

// RMSProp updates parameters as follows:
//
//	g += decay*w
//	v  = rho*v + (1-rho)*g²
//	a  = rho*a + (1-rho)*g                         if centred, otherwise 0
//	m  = momentum*m + g / (sqrt(v - a²) + epsilon)
//	w -= lr*m
//
// Adagrad is the same without momentum, where v is initial plus the sum of all g², and
// the rate of update t is lr/(1 + LRDecay*(t-1)).
type RMSProp struct {
	Rho, Rest, Momentum, Epsilon, Decay float32
	Centred                             bool
	Initial, LRDecay                    float32
}

// Slots implements Rule.
func (o RMSProp) Slots() []string {
	names := []string{"square"}
	if o.Centred {
		names = append(names, "mean")
	}
	if o.Momentum > 0 {
		names = append(names, "momentum")
	}
	return names
}

// momentumSlot returns the index of the slot for momentum.
func (o RMSProp) momentumSlot() int {
	if o.Centred {
		return 2
	}
	return 1
}

// Moments implements Rule.
func (o RMSProp) Moments() Moments {
	if o.Centred {
		return Moments{First: 1, Second: 0, Centred: true}
	}
	return Moments{First: -1, Second: 0}
}

// Update implements Rule.
func (o RMSProp) Update(u *Update) {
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
