package optim

import (
	"cmp"
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Adam updates parameters as follows:
//
//	g += decay*w                       (coupled decay)
//	m  = beta1*m + (1-beta1)*g
//	v  = beta2*v + (1-beta2)*g²
//	w -= lr*decay*w                    (decoupled decay)
//	w -= lr/(1-beta1^t) * m / (sqrt(v/(1-beta2^t)) + epsilon)
//
// A lazy update changes only the rows of an embedding table that the step used. It adds epsilon before the bias
// correction, as torch.optim.SparseAdam does. t counts all steps, including those that did not update the row:
//
//	w -= lr*sqrt(1-beta2^t)/(1-beta1^t) * m / (sqrt(v) + epsilon)
type Adam struct {
	Beta1, Beta2, Epsilon, Decay float64
	Decoupled                    bool
}

// Slots implements Rule. It names Adam's state arrays, the first and the second moment of the gradient.
func (Adam) Slots() []string { return []string{"mean", "variance"} }

// Moments implements Rule.
func (Adam) Moments() Moments { return Moments{First: 0, Second: 1} }

// Update implements Rule.
func (o Adam) Update(u *Update) { u.Engine.Adam(u.W, u.Slots[0], u.Slots[1], u.G, o.step(u)) }

// Drain implements Drainer.
func (o Adam) Drain(u *Update, sums []int32, scale, factor float32) {
	u.Engine.AdamDrain(u.W, u.Slots[0], u.Slots[1], sums, scale, factor, o.step(u))
}

// step returns the coefficients of an update.
func (o Adam) step(u *Update) tensor.AdamStep {
	o.Beta1 = cmp.Or(u.Momentum, o.Beta1)
	step, root := float64(u.LR)/(1-detmath.Power(o.Beta1, u.T)), math.Sqrt(1-detmath.Power(o.Beta2, u.T))
	if u.Lazy {
		step, root = step*root, 1
	}
	s := tensor.AdamStep{Decay: float32(o.Decay * u.Decay), Shrink: 1, Epsilon: float32(o.Epsilon),
		Beta1: float32(o.Beta1), Rest1: float32(1 - o.Beta1), Beta2: float32(o.Beta2), Rest2: float32(1 - o.Beta2),
		Step: float32(step), Root: float32(1 / root), Floor: u.Floor}
	if o.Decoupled {
		s.Decay, s.Shrink = 0, 1-float32(u.LR*s.Decay)
	}
	return s
}

// Rest implements Rester. It is the fast path for weights whose gradient and moments are all zero.
func (o Adam) Rest(u *Update) bool {
	decay := float32(o.Decay * u.Decay)
	if decay != 0 && o.Decoupled {
		u.Engine.Scale(u.W, 1-float32(u.LR*decay))
	}
	return decay == 0 || o.Decoupled
}
