// Package optim holds the update rules of the optimizers. A rule has no state of its own: the caller
// owns its slots, arrays as large as the parameters, such as the moments of Adam.
//
// Every product is rounded before it is added, so the results are bit-identical on all processors.
package optim

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// Rule turns a gradient into new parameters.
type Rule interface {
	// Slots names the arrays of its state. Checkpoints store them under these names.
	Slots() []string
	// Moments says which slots hold the moments that the rule divides.
	Moments() Moments
	// Update changes u.W and u.Slots.
	Update(u *Update)
}

// Rester is a rule with a shortcut for weights whose gradient and slots are all 0.
type Rester interface {
	// Rest gives the result of Update without reading u.G or u.Slots. If the slots would not stay 0,
	// it changes nothing and returns false.
	Rest(u *Update) bool
}

// Update is one optimizer step of one parameter tensor, or of a piece of it.
type Update struct {
	Engine *tensor.Engine
	W, G   []float32   // the parameters, and the mean gradient, which the rule may overwrite
	Slots  [][]float32 // in the order of Rule.Slots
	T      int         // number of the update, from 1
	LR     float32
	Decay  float64 // factor of the weight decay
	Lazy   bool    // W holds the rows of a table that this step looks up

	Momentum  float64   // if above 0, it replaces the rule's own: see TakesMomentum
	Direction []float32 // for Muon: the orthogonalized update, times Matrix.Gain
}

// decay returns the weight decay for this tensor.
func (u *Update) decay(decay float32) float32 { return float32(float64(decay) * u.Decay) }

// TakesMomentum reports whether a rule follows Update.Momentum. For Adam that is Beta1.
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
