package optim

import (
	"cmp"

	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// SGD is stochastic gradient descent with momentum:
//
//	g += decay*w
//	v  = momentum*v + g
//	w -= lr*v          (nesterov: lr*(g + momentum*v))
type SGD struct {
	Momentum, Decay float32
	Nesterov        bool
}

// Slots implements Rule.
func (o SGD) Slots() []string {
	if o.Momentum == 0 {
		return nil
	}
	return []string{"momentum"}
}

// Moments implements Rule.
func (SGD) Moments() Moments { return Moments{First: -1, Second: -1} }

// Update implements Rule.
func (o SGD) Update(u *Update) {
	o.Momentum = cmp.Or(float32(u.Momentum), o.Momentum)
	var v []float32
	if o.Momentum > 0 {
		v = u.Slots[0]
	}
	u.Engine.SGD(u.W, v, u.G, tensor.SGDStep{LR: u.LR, Momentum: o.Momentum, Decay: u.decay(o.Decay), Nesterov: o.Nesterov, Floor: u.Floor})
}

// Rest implements Rester, the fast path for weights whose gradient and momentum are zero. Without weight decay, such
// weights do not change.
func (o SGD) Rest(u *Update) bool { return u.decay(o.Decay) == 0 }
