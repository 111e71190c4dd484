package nn

// committer lets the layers update the buffers of a store.
type committer struct {
	stats *stepStats
	set   int // 1 for the moving average of the parameters, otherwise 0
	view  commitView
	pass  *CommitPass
}

func newCommitter(stats *stepStats, params *store, set int) *committer {
	c := &committer{stats: stats, set: set, view: commitView{records: make([]int, params.plan.spec.Lanes), buffers: params.buffers}}
	c.pass = newCommitPass(&c.view)
	return c
}

// run commits a step. maxMomentum limits its weight in running statistics; 0 does not.
func (c *committer) run(maxMomentum float64) {
	p, v := c.stats.plan, &c.view
	for lane := range v.records {
		v.records[lane] = int(getFloat(c.stats.laneWords(lane), 0))
	}
	for i := range p.nodes {
		n := &p.nodes[i]
		if l, ok := n.Layer.(Committer); ok && n.factor > 0 {
			v.size, v.own, v.maxMomentum = n.Words, n.buffers, maxMomentum
			for nth := range p.nets[n.net].passes() {
				v.words, v.stride = c.stats.layerWords(n, c.set*p.nets[n.net].passes()+nth)
				l.Commit(c.pass)
			}
		}
	}
}
