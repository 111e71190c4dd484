package optim

// Lion is the optimizer that moves every weight by the same amount, in the direction of a sign. With the weight w, its
// gradient g and the momentum m, one update is:
//
//	c  = beta1*m + (1-beta1)*g
//	w -= lr*(sign(c) + decay*w)
//	m  = beta2*m + (1-beta2)*g
//
// The fields Rest1 and Rest2 hold 1-beta1 and 1-beta2.
type Lion struct {
	Beta1, Rest1, Beta2, Rest2, Decay float32
}

// Slots implements Rule. Lion's only state array is its momentum.
func (Lion) Slots() []string { return []string{"mean"} }

// Moments implements Rule.
func (Lion) Moments() Moments { return Moments{First: -1, Second: -1} }

// Update implements Rule.
func (o Lion) Update(u *Update) {
	m, decay := u.Slots[0][:len(u.W)], u.decay(o.Decay)
	for i, w := range u.W {
		g := u.G[i]
		c := float32(o.Beta1*m[i]) + float32(o.Rest1*g)
		move := float32(decay * w)
		if c > 0 {
			move++
		} else if c < 0 {
			move--
		}
		u.W[i] = w - float32(u.LR*move)
		m[i] = float32(o.Beta2*m[i]) + float32(o.Rest2*g)
	}
	u.Engine.Flush(m, u.Floor)
}
