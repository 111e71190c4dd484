// Package optim implements the update rules of the optimizers. A rule is stateless. The caller owns the optimizer
// state, which consists of slots: arrays as large as the parameters, such as the two moments of Adam.
//
// Every product is rounded before it is added. That rules out fused multiply-adds, so the results are bit-identical on
// all processors.
package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Rule is the update rule of an optimizer. It computes new parameter values from a gradient.
type Rule interface {
	// Slots returns the names of the rule's state arrays. Checkpoints store the arrays under these names.
	Slots() []string
	// Moments identifies the state arrays that hold the first and second moments of an adaptive optimizer.
	Moments() Moments
	// Update applies one optimizer step to the weights u.W and the state u.Slots.
	Update(u *Update)
}

// Rester is a [Rule] with a fast path for weights whose gradient and optimizer state are all zero.
type Rester interface {
	// Rest has the same effect as Update with a zero gradient and zero state, but does not read u.G or u.Slots. If the
	// state would not stay zero, Rest changes nothing and returns false.
	Rest(u *Update) bool
}

// Drainer is a [Rule] that can read the gradient directly from its integer sums, which saves a pass over memory.
type Drainer interface {
	// Drain has the same effect as [tensor.Engine.Drain] into u.G followed by Update, but does not use u.G.
	Drain(u *Update, sums []int32, scale, factor float32)
}

// Update holds the arguments for one optimizer step on a parameter tensor, or on a part of one.
type Update struct {
	Engine *tensor.Engine
	W, G   []float32   // W holds the parameters, and G holds their mean gradient. The rule may overwrite G.
	Slots  [][]float32 // Slots holds the optimizer's state arrays for W, in the order in which Rule.Slots lists them.
	T      int         // T is the number of this update, starting at 1.
	LR     float32
	Decay  float64 // Decay multiplies the rule's weight decay for this tensor.
	Lazy   bool    // Lazy means that W holds only the rows of an embedding table that this step looked up.
	// Floor is the magnitude below which the rule stores 0 in its state; see [tensor.StateFloor].
	Floor float32

	Momentum  float64   // Momentum, if positive, overrides the rule's own momentum. See [TakesMomentum].
	Direction []float32 // Direction is used only by Muon. It is the orthogonalized update, multiplied by Matrix.Gain.
}

// decay returns the weight decay for this tensor.
func (u *Update) decay(decay float32) float32 { return float32(float64(decay) * u.Decay) }

// TakesMomentum reports whether Update.Momentum can override the momentum of r. For Adam, it overrides Beta1.
func TakesMomentum(r Rule) bool {
	switch r := r.(type) {
	case Adam:
		return true
	case SGD:
		return r.Momentum > 0
	case RMSProp:
		return r.Momentum > 0
	}
	return false
}
