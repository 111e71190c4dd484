package nn

import "math"

// rmsprop updates parameters as follows:
//
//	g += decay*w
//	v  = rho*v + (1-rho)*g²
//	a  = rho*a + (1-rho)*g                         if centred, otherwise 0
//	m  = momentum*m + g / (sqrt(v - a²) + epsilon)
//	w -= lr*m
//
// adagrad is the same without momentum, where v is initial plus the sum of all g², and
// the rate of update t is lr/(1 + slowing*(t-1)).
type rmsprop struct {
	rho, rest, momentum, epsilon, decay float32
	centred                             bool
	initial, slowing                    float32
}

func rmspropKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("rmsprop", "divides the gradient by the root of its running mean square", 0.01,
			number("rho", 0.99, "decay of the running mean square").min(0).below(1),
			number("momentum", 0, "fraction of the previous update that is added to the next").min(0).below(1),
			number("epsilon", 1e-8, "added to the denominator to avoid a division by zero").above(0),
			boolean("centred", false, "divides by the root of the running variance instead of the mean square"),
			number("weight_decay", 0, "L2: adds weight_decay*w to the gradient").min(0)),
		fit: func(a Args) updateRule {
			rho := a.Float("rho")
			return rmsprop{rho: float32(rho), rest: float32(1 - rho), momentum: float32(a.Float("momentum")),
				epsilon: float32(a.Float("epsilon")), decay: float32(a.Float("weight_decay")), centred: a.Bool("centred")}
		},
	}
}

func adagradKind() optimizerKind {
	return optimizerKind{
		Entry: optimizerEntry("adagrad", "divides the gradient by the root of the sum of its squares", 0.01,
			number("epsilon", 1e-10, "added to the denominator to avoid a division by zero").above(0),
			number("initial", 0, "initial value of the sum of squares").min(0),
			number("lr_decay", 0, "the learning rate of update t is lr/(1 + lr_decay*(t-1))").min(0),
			number("weight_decay", 0, "L2: adds weight_decay*w to the gradient").min(0)),
		fit: func(a Args) updateRule {
			return rmsprop{rho: 1, rest: 1, epsilon: float32(a.Float("epsilon")), decay: float32(a.Float("weight_decay")),
				initial: float32(a.Float("initial")), slowing: float32(a.Float("lr_decay"))}
		},
	}
}

func (o rmsprop) slots() []string {
	names := []string{"square"}
	if o.centred {
		names = append(names, "mean")
	}
	if o.momentum > 0 {
		names = append(names, "momentum")
	}
	return names
}

// kept returns the index of the slot for momentum.
func (o rmsprop) kept() int {
	if o.centred {
		return 2
	}
	return 1
}

func (o rmsprop) update(u *update) {
	v, decay := u.slots[0][:len(u.w)], u.share(o.decay)
	lr := u.lr / (1 + float32(o.slowing*float32(u.t-1)))
	for i, w := range u.w {
		g := u.g[i] + float32(decay*w)
		v[i] = float32(o.rho*v[i]) + float32(o.rest*float32(g*g))
		square := v[i] + o.initial
		if o.centred {
			a := u.slots[1]
			a[i] = float32(o.rho*a[i]) + float32(o.rest*g)
			square = max(square-float32(a[i]*a[i]), 0) // rounding may make it negative
		}
		d := g / (float32(math.Sqrt(float64(square))) + o.epsilon)
		if o.momentum > 0 {
			m := u.slots[o.kept()]
			m[i] = float32(o.momentum*m[i]) + d
			d = m[i]
		}
		u.w[i] = w - float32(lr*d)
	}
}
