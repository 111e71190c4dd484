package layer

// CommitPass is a Committer's view of a step.
type CommitPass struct{ v *CommitView }

// CommitView is what a CommitPass shows.
type CommitView struct {
	Records []int   // per lane
	Words   []int32 // as in view
	Stride  int
	Size    int       // of the layer's words
	Pooled  []float64 // as in view
	Buffers [][]float32
	Own     []int // the layer's indices of buffers
	// MaxMomentum limits the weight of this step in running statistics; 0 does not.
	MaxMomentum float64
}

// NewCommitPass returns a pass that shows v.
func NewCommitPass(v *CommitView) *CommitPass { return &CommitPass{v} }

// Lanes returns the number of lanes, local and remote.
func (c *CommitPass) Lanes() int { return len(c.v.Records) }

// Records returns the number of records in a lane.
func (c *CommitPass) Records(lane int) int { return c.v.Records[lane] }

// Words returns the words that the layer left in the stats of a lane.
func (c *CommitPass) Words(lane int) []int32 { return c.v.Words[lane*c.v.Stride:][:c.v.Size] }

// Buffer returns buffer i of Fitted.Buffers.
func (c *CommitPass) Buffer(i int) []float32 { return c.v.Buffers[c.v.Own[i]] }

// momentum returns the weight of this step in running statistics, given the layer's own setting.
func (c *CommitPass) momentum(own float64) float64 {
	if c.v.MaxMomentum > 0 {
		return min(own, c.v.MaxMomentum)
	}
	return own
}
