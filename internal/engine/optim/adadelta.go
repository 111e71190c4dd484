package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Adadelta updates each weight w from its gradient g as follows. v and u are the running averages of the squared
// gradient and of the squared update.
//
//	g += decay*w
//	v  = rho*v + (1-rho)*g²
//	d  = g * sqrt(u + epsilon) / sqrt(v + epsilon)
//	u  = rho*u + (1-rho)*d²
//	w -= lr*d
type Adadelta struct {
	Rho, Rest, Epsilon, Decay float32
}

// Slots implements Rule. It names the optimizer's state arrays: the running averages of the squared gradient and of the
// squared update.
func (Adadelta) Slots() []string { return []string{"square", "delta"} }

// Moments implements Rule.
func (Adadelta) Moments() Moments { return Moments{First: -1, Second: 0} }

// Update implements Rule.
func (o Adadelta) Update(u *Update) {
	step := tensor.AdadeltaStep{LR: u.LR, Decay: u.decay(o.Decay), Rho: o.Rho, Rest: o.Rest, Epsilon: o.Epsilon, Floor: u.Floor}
	u.Engine.Adadelta(u.W, u.Slots[0], u.Slots[1], u.G, step)
}
