package cost

// Network holds a neural network's part of the cost of a job. Package nn counts it, and package
// prepare makes a Job of it.
type Network struct {
	// Operations per record. Cached is the part of the forward pass whose result workers can cache, and
	// Forward is the rest.
	Cached, Forward, Backward float64
	// Int8, Int8Mixed and Mixed are the parts of those three that are in such products: see Job.
	Int8, Int8Mixed, Mixed float64
	// PerLane is the operations per lane and step that do not depend on the number of records.
	PerLane float64
	// BF16 is the number of parameters that the model file has in bfloat16. All of them are frozen.
	BF16 int64

	// These are as in Job.
	Update                            float64
	Kernels, Exchanges                int
	Bytes, Packed, StateBytes         float64
	ExchangeBytes                     float64
	Divided, Indivisible, GatherBytes float64
}

// The operations that the parts of a network count as. They are fitted to timed steps of the examples and of
// the networks in bench/large.
const (
	// PerMultiplyAdd is more than 2, because the operands of real layers are not in the cache.
	PerMultiplyAdd = 2.3
	// PerQuantizable is the part of it that the speedups of a Worker apply to: they are measured in the cache.
	PerQuantizable = 2
	// PerElement is the cost of an element of a layer's output, in the forward or the backward pass.
	PerElement = 50
	// PerLaneGradient is the cost of adding an element of one lane's gradient to the sum.
	PerLaneGradient = 12
	// PerUpdate is the cost of updating a parameter, and again that of each number that the optimizer keeps for it.
	PerUpdate = 40
	// PerDirection is the cost of an element of Muon's update, besides the products: normalizing, rounding and packing.
	PerDirection = 150
	// PerMixedWeight is the cost of quantizing a weight for the forward and the backward pass. Like the
	// update, every worker does that for all weights.
	PerMixedWeight = 150
	// PerMixedWeight07 replaces it without outlier channels. It is too high now, but the defaults of release 0.7 depend on it.
	PerMixedWeight07 = 250
	// PerOutlier is the cost of a multiply-add of an outlier channel. These products are thin, and wait for memory.
	PerOutlier = 5
)

// ProbeWidth is the number of inputs and outputs of the layer that the speeds of a Worker are measured with.
const ProbeWidth = 384

// MixedTime returns the time of a multiply-add in a layer in mixed precision, over that in a layer of ProbeWidth.
// Quantizing an input or scaling an output takes as long as about 75 of them.
func MixedTime(in, out int) float64 {
	const perFeature = 75.0
	return (1 + perFeature/float64(in) + perFeature/float64(out)) / (1 + 2*perFeature/ProbeWidth)
}
