package training

import (
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/graph"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
)

// Committer lets the layers update the buffers of a store.
type Committer struct {
	stats *Stats
	set   int // 1 for the moving average of the parameters, otherwise 0
	view  layer.CommitView
	pass  *layer.CommitPass
}

// NewCommitter returns a committer of a store; set is 1 for the moving average, otherwise 0.
func NewCommitter(stats *Stats, params *graph.Store, set int) *Committer {
	c := &Committer{stats: stats, set: set, view: layer.CommitView{Records: make([]int, params.Plan.Spec.Lanes), Buffers: params.Buffers}}
	c.pass = layer.NewCommitPass(&c.view)
	return c
}

// Run commits a step. maxMomentum limits its weight in running statistics; 0 does not.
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
