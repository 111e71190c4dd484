package optim

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/detmath"
)

// LAMB computes Adam's update for a tensor, and rescales it to have the same norm as the tensor:
//
//	r  = m/(1-beta1^t) / (sqrt(v/(1-beta2^t)) + epsilon) + decay*w
//	w -= lr * |w|/|r| * r        (|w|/|r| is 1 if either is 0)
//
// It has Adam's settings and state, but does not embed Adam, because Adam's fast paths would be wrong for it.
type LAMB Adam

// Slots implements Rule.
func (o LAMB) Slots() []string { return Adam(o).Slots() }

// Moments implements Rule.
func (o LAMB) Moments() Moments { return Adam(o).Moments() }

// Update implements Rule.
func (o LAMB) Update(u *Update) {
	b1, b2, eps, decay := float32(o.Beta1), float32(o.Beta2), float32(o.Epsilon), float32(o.Decay*u.Decay)
	c1, c2 := float32(1-o.Beta1), float32(1-o.Beta2)
	scale := float32(1 / (1 - detmath.Power(o.Beta1, u.T)))
	root := float32(1 / math.Sqrt(1-detmath.Power(o.Beta2, u.T)))
	m, v, r := u.Slots[0][:len(u.W)], u.Slots[1][:len(u.W)], u.G
	for i, g := range u.G {
		m[i] = float32(b1*m[i]) + float32(c1*g)
		v[i] = float32(b2*v[i]) + float32(c2*float32(g*g))
		d := float32(float32(math.Sqrt(float64(v[i])))*root) + eps
		r[i] = float32(m[i]*scale)/d + float32(decay*u.W[i])
	}
	u.Engine.Flush(m, u.Floor)
	u.Engine.Flush(v, u.Floor)

	ratio := 1.0
	if weight, move := math.Sqrt(u.Engine.SumSquares(u.W)), math.Sqrt(u.Engine.SumSquares(r)); weight > 0 && move > 0 {
		ratio = weight / move
	}
	u.Engine.Axpy(u.W, float32(-float64(u.LR)*ratio), r)
}
