package layer

// Fuser is a layer that can apply an activation to its own output.
type Fuser interface {
	// Fuse returns a copy of the layer that ends with the activation.
	Fuse(a Activation) Layer
}

// FullFuser is a Fuser that, if it is trained, also takes activations whose derivative follows from
// their input, which it recomputes.
type FullFuser interface{ FusesAll() }

// Plusser is a layer that can add a further input, its last, to its output.
type Plusser interface {
	// Plus returns a copy of the layer that adds its last input and ends with an
	// activation, or nil if that is not possible.
	Plus(a Activation) Layer
}

// Passer is a layer that can leave the gradient with respect to some inputs in DY. Their DX
// is then DY itself.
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

// Resizer is an Incremental layer that also works with a cache for fewer positions than the model can read.
type Resizer interface {
	// Resized returns a copy of a cache with room for a number of positions, which includes those that it holds.
	Resized(cache []float32, positions int) []float32
}

// Follower is a layer over images that computes in either layout, the same for its inputs and its output.
type Follower interface {
	// ChannelsLast returns a copy of the layer for channels-last images, or nil if there is none.
	ChannelsLast() Layer
}

// Converter is a layer over images whose input and output may differ in their layouts.
type Converter interface {
	// Layouts returns a copy of the layer whose input, output or both are channels-last.
	Layouts(inLast, outLast bool) Layer
	// Prefers returns the layouts in which the layer is fastest.
	Prefers() Preference
}

// Preference says which layouts a Converter prefers.
type Preference int

// The preferences.
const (
	PrefersPlanes Preference = iota // its kernels read planes, or are as fast with them
	PrefersSame                     // one layout for its input and its output
	PrefersLast
)
