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
const PerPrefixWeight = 80

// jobFields is the part of job.Spec that this file needs.
type jobFields interface{ Value(path string) any }

// PrefixFraction returns the fraction of the records that begin with a job's shared prefix, as the job states it.
func PrefixFraction(job jobFields) float64 {
	switch stated := job.Value("shared_prefix.fraction").(type) {
	case float64:
		return stated
	case int64:
		return float64(stated)
	}
	return 1
}

// SharedTokens returns the mean number of tokens that a record of the network's job need not compute, because they are
// the shared prefix. It is 0 if the network cannot share the prefix that the job states.
func (n Network) SharedTokens(job jobFields) float64 {
	return float64(float64(n.PrefixTokens) * PrefixFraction(job))
}

// BatchWithPrefix returns the operations in the forward and in the backward pass over a batch, given its number of records and the
// fraction of them that begin with the network's shared prefix. The result includes the passes over that prefix.
func (n Network) BatchWithPrefix(records, fraction float64) (forward, backward float64) {
	sharing := float64(records * fraction)
	forward = float64(records*n.Forward) - float64(sharing*n.Saved.Forward) + n.Prefix.Forward
	backward = float64(records*n.Backward) - float64(sharing*n.Saved.Backward) + n.Prefix.Backward
	// A job may state a prefix that is longer than most of its records, which would then save more work than they have.
	return max(forward, n.Prefix.Forward), max(backward, n.Prefix.Backward)
}

// PartWithPrefix returns the cost of one worker's work: the given fraction of the job's batch, and the whole prefix. The
// result has a single lane, so that Step does not divide that work again.
func (j Job) PartWithPrefix(fraction float64) Job {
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
