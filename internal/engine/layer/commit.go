package layer

// CommitPass is the argument with which a layer updates its state, such as running statistics, after a completed step
// (see [Committer]). It gives access to the layer's buffers, and to the statistics that the layer reported for every
// lane (a slice of the batch).
type CommitPass struct{ v *CommitView }

// CommitView holds the data behind a [CommitPass]. The trainer fills it in before each call of Commit.
type CommitView struct {
	Records []int // Records is the number of records in each lane (a slice of the batch).
	// Words holds the statistics that the layers reported for every lane (slice of the batch), encoded as int32 values.
	// It starts at this layer's values for lane 0. Stride is the distance from one lane's values to the next.
	Words   []int32
	Stride  int
	Size    int       // Size is the number of entries in Words that belong to this layer in each lane.
	Pooled  []float64 // Pooled holds the statistics of the global batch that the layer stored in View.Pooled.
	Buffers [][]float32
	// Own selects the tensors of this layer among the buffers of the whole model. It holds indices into the field
	// Buffers.
	Own []int
	// MinMomentum and MaxMomentum bound the weight that this step gets in running statistics. If they conflict,
	// MinMomentum wins.
	MinMomentum, MaxMomentum float64
}

// NewCommitPass returns a CommitPass that is backed by v.
func NewCommitPass(v *CommitView) *CommitPass { return &CommitPass{v} }

// Lanes returns the number of lanes (slices of the global batch) in the job, including those of other workers.
func (c *CommitPass) Lanes() int { return len(c.v.Records) }

// Records returns the number of records in the given lane (a slice of the batch).
func (c *CommitPass) Records(lane int) int { return c.v.Records[lane] }

// Words returns the statistics that the layer wrote to [Pass.Words] for a lane, possibly on another worker.
func (c *CommitPass) Words(lane int) []int32 { return c.v.Words[lane*c.v.Stride:][:c.v.Size] }

// Buffer returns the layer's i-th untrained tensor, such as a running mean, in the order of Fitted.Buffers.
func (c *CommitPass) Buffer(i int) []float32 { return c.v.Buffers[c.v.Own[i]] }

// momentum returns the weight of this step in running statistics, given the layer's own setting.
func (c *CommitPass) momentum(own float64) float64 {
	return max(min(own, c.v.MaxMomentum), c.v.MinMomentum)
}
