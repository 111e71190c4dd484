package cost

// Network holds the part of a job's cost that depends on the neural network. Package nn computes it, and package
// prepare turns it into a Job.
type Network struct {
	// These fields count operations per record. Cached is the part of the forward pass whose result workers can cache,
	// and Forward is the rest of the forward pass.
	Cached, Forward, Backward float64
	// Int8, Int8Mixed and Mixed count how many of the operations per record run in each kind of quantized matrix
	// product.
	Int8, Int8Mixed, Mixed float64
	// PerLane is the number of operations per lane (batch slice) and step that do not depend on the number of records.
	PerLane float64
	// Prefix is the cost of computing a shared prefix once. Saved is the part of Forward and Backward that a record
	// with this prefix then saves. Both are zero if the network has no prefix.
	Prefix Prefix
	Saved  struct{ Forward, Backward float64 }
	// PrefixTokens is the length of that prefix.
	PrefixTokens int
	// Masked is the part of Forward and Backward that the output layer would spend on the positions of the prefix. They
	// have no loss, so that work is skipped with and without a shared prefix, and is not a part of Saved.
	Masked float64
	// BF16 is the number of parameters that the model file stores in bfloat16. All of them are frozen.
	BF16 int64

	// This field and the following ones have the same meaning as the fields of the same names in Job.
	Update                            float64
	Kernels, Exchanges                int
	Bytes, Packed, StateBytes         float64
	ExchangeBytes                     float64
	Divided, Indivisible, GatherBytes float64
}

// These constants give the cost of each part of a network. The unit is the time of one floating-point operation in a
// large matrix product. They were fitted to measured steps of the examples and of the networks in bench/large.
const (
	// PerMultiplyAdd is the cost of a multiply-add. It is more than 2 because the operands of real layers are not in
	// the cache.
	PerMultiplyAdd = 2.3
	// PerQuantizable is the part of a multiply-add's cost (PerMultiplyAdd) that quantized kernels speed up. The rest is
	// due to cache misses. A Worker's speedups are measured with operands in the cache, so they do not apply to that
	// rest.
	PerQuantizable = 2
	// PerElement is the cost of an element of a layer's output, in the forward or the backward pass.
	PerElement = 50
	// PerLaneGradient is the cost of adding one gradient element of one lane (batch slice) to the total.
	PerLaneGradient = 12
	// PerUpdate is the cost of updating one parameter. Each optimizer state value of the parameter costs the same
	// again.
	PerUpdate = 40
	// PerDirection is the cost per element of normalizing, rounding and packing Muon's update. It excludes the matrix
	// products.
	PerDirection = 150
	// PerMixedWeight is the cost of quantizing one weight for the forward and backward pass in mixed precision. As with
	// the optimizer update, every worker does this for all weights.
	PerMixedWeight = 150
	// PerMixedWeight07 is the cost of quantizing one weight in mixed precision, for jobs that do not keep outlier
	// channels in float32. It overestimates today's cost, but the defaults of release 0.7 depend on it.
	PerMixedWeight07 = 250
	// PerOutlier is the cost of a multiply-add in an outlier channel, which stays in float32. These matrix products are
	// thin, and therefore memory-bound.
	PerOutlier = 5
)

// ProbeWidth is the input and output width of the layer with which a worker measures its speed.
const ProbeWidth = 384

// MixedTime returns the time per multiply-add of a mixed-precision layer with the given input and output widths,
// relative to a layer of width ProbeWidth. Quantizing one input or scaling one output takes as long as about 75
// multiply-adds.
func MixedTime(in, out int) float64 {
	const perFeature = 75.0
	return (1 + perFeature/float64(in) + perFeature/float64(out)) / (1 + 2*perFeature/ProbeWidth)
}
