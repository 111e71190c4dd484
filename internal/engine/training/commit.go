package training

import (
	"github.com/lockstep-ml/lockstep/internal/engine/graph"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// Committer lets layers such as batch_norm update their running statistics at the end of a step. The running statistics
// are the buffers of a parameter store.
type Committer struct {
	stats *Stats
	set   int // set selects the running statistics to update: 0 for the trained parameters, and 1 for their moving average.
	view  layer.CommitView
	pass  *layer.CommitPass
}

// NewCommitter returns a Committer that updates the running statistics in the given store. The last argument is 0 if
// the store holds the trained parameters, and 1 if it holds their moving average.
func NewCommitter(stats *Stats, params *graph.Store, set int) *Committer {
	c := &Committer{stats: stats, set: set, view: layer.CommitView{Records: make([]int, params.Plan.Spec.Lanes), Buffers: params.Buffers}}
	c.pass = layer.NewCommitPass(&c.view)
	return c
}

// Run updates the running statistics from the statistics of the current step. maxMomentum limits the weight that this
// step gets in them. If it is 0, there is no limit.
func (c *Committer) Run(maxMomentum float64) {
	p, v := c.stats.Plan, &c.view
	for lane := range v.Records {
		v.Records[lane] = int(graph.GetFloat(c.stats.LaneWords(lane), 0))
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		if l, ok := n.Layer.(layer.Committer); ok && n.Factor > 0 {
			v.Size, v.Own, v.MaxMomentum = n.Words, n.BufferIndices, maxMomentum
			for nth := range p.Nets[n.Net].Runs() {
				pass := c.set*p.Nets[n.Net].Runs() + nth
				v.Words, v.Stride = c.stats.LayerWords(n, pass)
				v.Pooled = c.stats.LayerPooled(n, pass)
				l.Commit(c.pass)
			}
		}
	}
}
