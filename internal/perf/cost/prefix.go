package cost

// Prefix is the cost of a prompt that the records share, and that a step computes only once. More workers do not make
// this work faster, because each of them repeats it:
//
//	worker   |- prefix ->|- its lanes, forward and backward -|          |<- prefix -|  wait  |- update -|
//	ring                                                     |- Bytes -|  |-- all-reduce ---|
type Prefix struct {
	// Forward and Backward are the numbers of operations in the two passes over the prefix.
	Forward  float64 `json:"forward"`
	Backward float64 `json:"backward"`
	// Bytes is the size of the gradient of its keys and values. The workers all-reduce it before the backward pass of
	// the prefix, and compute nothing meanwhile.
	Bytes float64 `json:"bytes"`
}

// PerPrefixWeight is the cost of reading and packing a weight once more, for a pass over a shared prefix. For
// SmolLM2-135M in mixed precision, that takes as long as computing about 25 further tokens.
const PerPrefixWeight = 64

// Batch returns the operations in the forward and in the backward pass over a batch, given its number of records and the
// fraction of them that begin with the network's shared prefix. The result includes the passes over that prefix.
func (n Network) Batch(records, fraction float64) (forward, backward float64) {
	sharing := float64(records * fraction)
	forward = float64(records*n.Forward) - float64(sharing*n.Saved.Forward) + n.Prefix.Forward
	backward = float64(records*n.Backward) - float64(sharing*n.Saved.Backward) + n.Prefix.Backward
	// A fraction that does not suit the records must not make the work negative.
	return max(forward, n.Prefix.Forward), max(backward, n.Prefix.Backward)
}

// Part returns the cost of a job that consists of the given fraction of this job's batch, as a single lane.
func (j Job) Part(fraction float64) Job {
	j.Lanes = 1
	j.Forward = float64(fraction*(j.Forward-j.Prefix.Forward)) + j.Prefix.Forward
	j.Backward = float64(fraction*(j.Backward-j.Prefix.Backward)) + j.Prefix.Backward
	return j
}

// prefixSeconds returns the time in which the slowest worker computes both passes over the shared prefix. serial is the
// fraction of the work that does not run in parallel.
func (j Job) prefixSeconds(workers []Worker, serial float64) (seconds float64) {
	for _, w := range workers {
		work := float64((j.Prefix.Forward + j.Prefix.Backward) * w.relativeTime(j.Int8, j.Int8Mixed, j.Mixed))
		seconds = max(seconds, w.seconds(work, serial, j.Kernels))
	}
	return seconds
}
