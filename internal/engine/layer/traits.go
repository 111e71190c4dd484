package layer

// Fuser is a layer that can apply an activation to its own output.
type Fuser interface {
	// Fuse returns a copy of the layer that applies the activation a to its output.
	Fuse(a Activation) Layer
}

// FullFuser is a [Fuser] that can also fuse activations whose derivative needs the activation's input. The layer
// recomputes that input in the backward pass. This works only while the layer is being trained.
type FullFuser interface{ FusesAll() }

// Plusser is a layer that can fuse an addition, such as a residual connection. It takes one extra input, its last, and
// adds it to its output.
type Plusser interface {
	// Plus returns a copy of the layer that adds its last input to its output, and then applies the given activation.
	// It returns nil if the layer cannot do that.
	Plus(a Activation) Layer
}

// Passer is a layer that can leave the gradient of an input in the buffer of its output gradient (DY), which saves a
// copy. If Passes returns true for an input, that input's gradient (DX) may be the same memory as DY.
type Passer interface{ Passes(input int) bool }

// Keeper is a layer that can report that its Backward method leaves the output gradient DY unchanged.
type Keeper interface{ KeepsDY() bool }

// Adder is a layer that can add its input gradients to the values already in DX, instead of overwriting them. Pass.adds
// reports when it must do so.
type Adder interface{ Adds() bool }

// PassAdder is a layer that can act as an [Adder] in some passes only. The memory plan reserves temporary buffers for
// its input gradients, and the executor bypasses them if AddsIn returns true.
type PassAdder interface{ AddsIn(p *Pass) bool }

// Postponer is a layer that can compute its weight gradient after Backward has returned. The rest of the backward pass
// does not depend on that gradient. Computing it later therefore fills the time that the next layer spends waiting for
// an all-reduce:
//
//	rank   |- conv: dx -|- norm: sums -|- conv: dw ---|- norm: dx -|
//	ring                               |- exchange -|
//
// The layer's X and DY stay valid until then. Postponing does not change the results.
type Postponer interface {
	// BackwardWeights adds to the gradient of the weights. It reads only X and DY.
	BackwardWeights(p *Pass)
}

// Incremental is a sequence layer that supports incremental decoding. It can process further positions of a sequence,
// given a cache of the earlier positions.
type Incremental interface {
	// Continues reports whether the layer's settings allow incremental decoding.
	Continues() bool
	// CacheSize returns the number of elements that the layer caches about earlier positions.
	CacheSize() int
}

// Resizer is an [Incremental] layer whose cache may be sized for fewer positions than the model's maximum sequence
// length.
type Resizer interface {
	// Resized returns a copy of cache with capacity for the given total number of positions, including the positions
	// that it already holds.
	Resized(cache []float32, positions int) []float32
}

// Follower is an image layer that works in both channels-first and channels-last layout. Its output has the same layout
// as its inputs.
type Follower interface {
	// ChannelsLast returns a copy of the layer for channels-last images, or nil if the layer does not support them.
	ChannelsLast() Layer
}

// Converter is an image layer that can read one memory layout (channels-first or channels-last) and write the other.
type Converter interface {
	// Layouts returns a copy of the layer whose input is channels-last if inLast is set, and whose output is
	// channels-last if outLast is set.
	Layouts(inLast, outLast bool) Layer
	// Prefers returns the layouts in which the layer is fastest.
	Prefers() Preference
}

// Preference identifies the memory layout in which a [Converter] is fastest.
type Preference int

// These are the layouts that a Converter can prefer.
const (
	// PrefersPlanes means that the layer's kernels need channels-first data, or are just as fast with it.
	PrefersPlanes Preference = iota
	// PrefersSame means that channels-first and channels-last are both fine, as long as the input and the output use
	// the same layout.
	PrefersSame
	// PrefersLast means that the layer is fastest with channels-last data.
	PrefersLast
)
