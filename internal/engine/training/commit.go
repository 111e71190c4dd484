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

// Run updates the running statistics from the statistics of the current step, which is update number t, counted from 1.
// maxMomentum limits the weight that this step gets in them.
func (c *Committer) Run(t int, maxMomentum float64) {
	p, v := c.stats.Plan, &c.view
	v.MinMomentum, v.MaxMomentum = c.minMomentum(t), maxMomentum
	for lane := range v.Records {
		v.Records[lane] = int(graph.GetFloat(c.stats.LaneWords(lane), 0))
	}
	for i := range p.Nodes {
		n := &p.Nodes[i]
		if l, ok := n.Layer.(layer.Committer); ok && n.Factor > 0 {
			v.Size, v.Own = n.Words, n.BufferIndices
			for nth := range p.Nets[n.Net].Runs() {
				pass := c.set*p.Nets[n.Net].Runs() + nth
				v.Words, v.Stride = c.stats.LayerWords(n, pass)
				v.Pooled = c.stats.LayerPooled(n, pass)
				l.Commit(c.pass)
			}
		}
	}
}

// minMomentum returns the least weight that update number t gets in the running statistics.
//
// With a fixed momentum, the statistics of a short training describe their start values and the weights of the first
// steps, which have changed a lot since. Spec.BatchNormWindow therefore lets the first update replace the start values,
// and then averages a fixed fraction of the updates so far. The layer's own momentum takes over once it is the larger.
func (c *Committer) minMomentum(t int) float64 {
	spec := &c.stats.Plan.Spec
	if spec.BatchNormWindow == 0 {
		return 0
	}
	momentum := 1 / (1 + float64(spec.BatchNormWindow*float64(t-1)))
	if t == 1 || spec.StepsPerEpoch == 1 {
		return momentum
	}

	// The last batch of an epoch may have only a few records, whose statistics are noisy.
	full := spec.GlobalBatch
	if c.stats.Plan.Local.Steps > 0 { // Each lane trains on its own.
		full /= spec.Lanes
	}
	return momentum * min(c.stats.Total[0]/float64(max(full, 1)), 1)
}
