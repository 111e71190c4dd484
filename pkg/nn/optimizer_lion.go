package nn

// lion changes every parameter by the same amount, by the sign of c:
//
//	c  = beta1*m + (1-beta1)*g
//	w -= lr*(sign(c) + decay*w)
//	m  = beta2*m + (1-beta2)*g
type lion struct {
	beta1, rest1, beta2, rest2, decay float32
}

func lionKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("lion", "updates by the sign of a running mean of the gradient", 0.0001,
			number("beta1", 0.9, "weight of the running mean in an update; the gradient has the remaining weight").min(0).below(1),
			number("beta2", 0.99, "decay of the running mean").min(0).below(1),
			number("weight_decay", 0, "decoupled: every update subtracts lr*weight_decay*w").min(0)),
		fit: func(a Args) updateRule {
			b1, b2 := a.Float("beta1"), a.Float("beta2")
			return lion{beta1: float32(b1), rest1: float32(1 - b1), beta2: float32(b2), rest2: float32(1 - b2), decay: float32(a.Float("weight_decay"))}
		},
	}
}

func (lion) slots() []string { return []string{"mean"} }

func (o lion) update(u *update) {
	m, decay := u.slots[0][:len(u.w)], u.share(o.decay)
	for i, w := range u.w {
		g := u.g[i]
		c := float32(o.beta1*m[i]) + float32(o.rest1*g)
		move := float32(decay * w)
		if c > 0 {
			move++
		} else if c < 0 {
			move--
		}
		u.w[i] = w - float32(u.lr*move)
		m[i] = float32(o.beta2*m[i]) + float32(o.rest2*g)
	}
}
