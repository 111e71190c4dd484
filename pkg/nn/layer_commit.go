package nn

// CommitPass is a Committer's view of a step.
type CommitPass struct{ v *commitView }

// commitView is what a CommitPass shows.
type commitView struct {
	records []int   // per lane
	words   []int32 // as in view
	stride  int
	size    int // of the layer's words
	buffers [][]float32
	own     []int // the layer's indices of buffers
	// maxMomentum limits the weight of this step in running statistics; 0 does not.
	maxMomentum float64
}

// newCommitPass returns a pass that shows v.
func newCommitPass(v *commitView) *CommitPass { return &CommitPass{v} }

// Lanes returns the number of lanes, local and remote.
func (c *CommitPass) Lanes() int { return len(c.v.records) }

// Records returns the number of records in a lane.
func (c *CommitPass) Records(lane int) int { return c.v.records[lane] }

// Words returns the words that the layer left in the stats of a lane.
func (c *CommitPass) Words(lane int) []int32 { return c.v.words[lane*c.v.stride:][:c.v.size] }

// Buffer returns buffer i of Fitted.Buffers.
func (c *CommitPass) Buffer(i int) []float32 { return c.v.buffers[c.v.own[i]] }

// momentum returns the weight of this step in running statistics, given the layer's own setting.
func (c *CommitPass) momentum(own float64) float64 {
	if c.v.maxMomentum > 0 {
		return min(own, c.v.maxMomentum)
	}
	return own
}
