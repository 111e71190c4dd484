package layer

// Fuser is a layer that can apply an activation to its own output.
type Fuser interface {
	// Fuse returns a copy of the layer that ends with the activation.
	Fuse(a Activation) Layer
}

// Plusser is a layer that can add a further input, its last, to its output.
type Plusser interface {
	// Plus returns a copy of the layer that adds its last input and ends with an
	// activation, or nil if that is not possible.
	Plus(a Activation) Layer
}

// Passer is a layer that can leave the gradient with respect to some inputs in DY.
type Passer interface{ Passes(input int) bool }

// Keeper is a layer whose Backward does not change DY.
type Keeper interface{ KeepsDY() bool }

// Adder is a layer that can add its gradients to those already in DX: see Pass.adds.
type Adder interface{ Adds() bool }

// Postponer is a layer that can compute the gradient of its weights after Backward has returned.
// The rest of the backward pass does not need that gradient, so it can fill the time in which
// the next layer waits for an exchange between the ranks:
//
//	rank   |- conv: dx -|- norm: sums -|- conv: dw ---|- norm: dx -|
//	ring                               |- exchange -|
//
// The layer's X and DY keep their memory until then. No bit changes.
type Postponer interface {
	// BackwardWeights adds to the gradient of the weights. It reads only X and DY.
	BackwardWeights(p *Pass)
}

// Incremental is a layer over sequences that can continue one at Pass.past.
type Incremental interface {
	// Continues reports whether it can with its settings.
	Continues() bool
	// CacheSize returns the number of elements that the layer keeps of earlier positions.
	CacheSize() int
}
