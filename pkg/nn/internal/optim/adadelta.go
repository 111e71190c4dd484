package optim

import "math"

// Adadelta updates parameters as follows:
//
//	g += decay*w
//	v  = rho*v + (1-rho)*g²
//	d  = g * sqrt(u + epsilon) / sqrt(v + epsilon)
//	u  = rho*u + (1-rho)*d²
//	w -= lr*d
type Adadelta struct {
	Rho, Rest, Epsilon, Decay float32
}

// Slots implements Rule.
func (Adadelta) Slots() []string { return []string{"square", "delta"} }

// Moments implements Rule.
func (Adadelta) Moments() Moments { return Moments{First: -1, Second: 0} }

// Update implements Rule.
func (o Adadelta) Update(u *Update) {
	v, moved, decay := u.Slots[0][:len(u.W)], u.Slots[1][:len(u.W)], u.decay(o.Decay)
	for i, w := range u.W {
		g := u.G[i] + float32(decay*w)
		v[i] = float32(o.Rho*v[i]) + float32(o.Rest*float32(g*g))
		d := g * float32(math.Sqrt(float64((moved[i]+o.Epsilon)/(v[i]+o.Epsilon))))
		moved[i] = float32(o.Rho*moved[i]) + float32(o.Rest*float32(d*d))
		u.W[i] = w - float32(u.LR*d)
	}
}
