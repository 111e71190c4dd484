package optim

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// RMSProp updates parameters as follows:
//
//	g += decay*w
//	v  = rho*v + (1-rho)*g²
//	a  = rho*a + (1-rho)*g                         if centred, otherwise 0
//	m  = momentum*m + g / (sqrt(v - a²) + epsilon)
//	w -= lr*m
//
// RMSProp also implements Adagrad. In that case there is no momentum, v is Initial plus the sum of all g², and the
// learning rate of update t is lr/(1 + LRDecay*(t-1)).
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

// momentumSlot returns the index of the momentum among the optimizer's state arrays.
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
	step := tensor.RMSPropStep{
		LR:       u.LR / (1 + float32(o.LRDecay*float32(u.T-1))),
		Decay:    u.decay(o.Decay),
		Rho:      o.Rho,
		Rest:     o.Rest,
		Epsilon:  o.Epsilon,
		Initial:  o.Initial,
		Momentum: cmp.Or(float32(u.Momentum), o.Momentum),
		Centred:  o.Centred,
		Floor:    u.Floor,
	}

	var mean, m []float32
	if step.Centred {
		mean = u.Slots[1]
	}
	if step.Momentum > 0 {
		m = u.Slots[o.momentumSlot()]
	}
	u.Engine.RMSProp(u.W, u.Slots[0], mean, m, u.G, step)
}
