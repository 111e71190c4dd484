package nn

// fuser is a layer that can apply an activation to its own output.
type fuser interface {
	// fuse returns a copy of the layer that ends with the activation.
	fuse(a activation) Layer
}

// plusser is a layer that can add a further input, its last, to its output.
type plusser interface {
	// plus returns a copy of the layer that adds its last input and ends with an
	// activation, or nil if that is not possible.
	plus(a activation) Layer
}

// passer is a layer that can leave the gradient with respect to some inputs in DY.
type passer interface{ passes(input int) bool }

// keeper is a layer whose Backward does not change DY.
type keeper interface{ keepsDY() bool }

// adder is a layer that can add its gradients to those already in DX: see Pass.adds.
type adder interface{ adds() bool }

// postponer is a layer that can compute the gradient of its weights after Backward has returned.
// The rest of the backward pass does not need that gradient, so it can fill the time in which
// the next layer waits for an exchange between the ranks:
//
//	rank   |- conv: dx -|- norm: sums -|- conv: dw ---|- norm: dx -|
//	ring                               |- exchange -|
//
// The layer's X and DY keep their memory until then. No bit changes.
type postponer interface {
	// backwardWeights adds to the gradient of the weights. It reads only X and DY.
	backwardWeights(p *Pass)
}

// incremental is a layer over sequences that can continue one at Pass.past.
type incremental interface {
	// continues reports whether it can with its settings.
	continues() bool
	// cacheSize returns the number of elements that the layer keeps of earlier positions.
	cacheSize() int
}
