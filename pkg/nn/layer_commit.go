package nn

// CommitPass is a Committer's view of a step.
type CommitPass struct {
	stats  *stepStats
	params *Parameters
	n      *planNode
	nth    int
	set    int // 1 for the moving average of the parameters, otherwise 0
	// maxMomentum limits the weight of this step in running statistics; 0 does not.
	maxMomentum float64
}

// Lanes returns the number of lanes, local and remote.
func (c *CommitPass) Lanes() int { return c.params.plan.spec.Lanes }

// Records returns the number of records in a lane.
func (c *CommitPass) Records(lane int) int { return int(getFloat(c.stats.laneWords(lane), 0)) }

// Words returns the words that the layer left in the stats of a lane.
func (c *CommitPass) Words(lane int) []int32 {
	return c.stats.layerWords(c.n, lane, c.set*c.stats.plan.nets[c.n.net].passes()+c.nth)
}

// Buffer returns buffer i of Fitted.Buffers.
func (c *CommitPass) Buffer(i int) []float32 { return c.params.buffers[c.n.buffers[i]] }

// momentum returns the weight of this step in running statistics, given the layer's own setting.
func (c *CommitPass) momentum(own float64) float64 {
	if c.maxMomentum > 0 {
		return min(own, c.maxMomentum)
	}
	return own
}

// run lets all layers update their buffers.
func (c *CommitPass) run() {
	p := c.params.plan
	for i := range p.nodes {
		c.n = &p.nodes[i]
		if l, ok := c.n.Layer.(Committer); ok && c.n.factor > 0 {
			for c.nth = range p.nets[c.n.net].passes() {
				l.Commit(c)
			}
		}
	}
}
