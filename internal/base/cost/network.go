package cost

// Network is what a neural network contributes to the cost of a job. Package nn counts it, and package
// prepare makes a Job of it.
type Network struct {
	// Operations per record. Cached is the part of the forward pass whose result workers can cache, and
	// Forward is the rest.
	Cached, Forward, Backward float64
	// PerLane is the operations per lane and step that do not depend on the number of records.
	PerLane float64

	// These are as in Job.
	Update             float64
	Kernels, Exchanges int
	Bytes, StateBytes  float64
}

// Work that is not a matrix product, in operations.
const (
	// PerElement is the cost of an element of a layer's output, in the forward or the backward pass.
	PerElement = 30
	// PerLaneGradient is the cost of adding an element of one lane's gradient to the sum.
	PerLaneGradient = 12
	// PerUpdate is the cost of updating a parameter, and again that of each number that the optimizer keeps for it.
	PerUpdate = 60
)
