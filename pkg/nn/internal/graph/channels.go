package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/pkg/nn/internal/layer"
)

// An image has the shape (channels, height, width) everywhere, but between layers it may be stored
// channels-last: (height, width, channels). The same goes for any value that keeps the channels on axis 0.
//
// Followers, such as batch_norm and pooling, keep the layout, so they join values into regions. The
// borders of a region are convolutions, which read and write both layouts, and transposes. A region is
// channels-last if it borders on a depthwise, int8 or mixed convolution, directly or through pointwise ones of stride 1, and
// nothing needs its logical order: neither another kind of layer, nor an input or an output of a network.
// Other convolutions are as fast with planes, or faster.
//
// So no node is added, and no other code needs to know the layout of a value. It changes no bit.

// regions is a disjoint-set forest of the values of a plan.
type regions struct {
	plan   *Plan
	parent []int
	// By the root of a region: a convolution prefers channels-last; something needs the logical order.
	gains, pinned []bool
}

// chooseLayouts decides which values are stored channels-last, and tells their layers.
func (p compiler) chooseLayouts() {
	r := p.findRegions()
	for i := range p.Nodes {
		n := &p.Nodes[i]
		in, out := slices.ContainsFunc(n.In, r.last), r.last(n.OutValue)
		if n.Alias || !in && !out {
			continue
		}
		switch l, converts := n.Layer.(layer.Converter); {
		case converts:
			n.Layer = l.Layouts(in, out)
		case n.transposes():
			p.skipTranspose(n)
		default:
			n.Layer = n.Layer.(layer.Follower).ChannelsLast()
		}
	}
}

func (p compiler) findRegions() *regions {
	r := &regions{plan: p.Plan, parent: make([]int, len(p.Values)), gains: make([]bool, len(p.Values)), pinned: make([]bool, len(p.Values))}
	for i, v := range p.Values {
		r.parent[i], r.pinned[i] = i, v.Node < 0 || v.Variable || v.Padding != nil
	}
	for _, net := range p.Nets {
		r.pin(net.Output, net.Logits)
	}
	for _, h := range p.Heads {
		r.pin(h.Value, h.Logits)
	}
	for i := range p.Nodes {
		r.add(&p.Nodes[i])
	}
	for r.spread() {
	}
	for i := range p.Nodes {
		if n := &p.Nodes[i]; n.transposes() && r.last(n.In[0]) {
			r.pin(n.OutValue)
		}
	}
	return r
}

// add records what a node needs of its values.
func (r *regions) add(n *Node) {
	values := slices.DeleteFunc(append([]int{n.OutValue}, n.In...), r.indifferent)
	converter, converts := n.Layer.(layer.Converter)
	switch {
	case n.custom:
		r.pin(values...)
	case n.transposes():
	case converts:
		for _, v := range values {
			r.gains[r.find(v)] = r.gains[r.find(v)] || converter.Prefers() == layer.PrefersLast || r.plan.Precision().inInt8(n) || n.Mixed
		}
	case r.follows(n):
		for _, v := range values {
			r.join(values[0], v)
		}
	default:
		r.pin(values...)
	}
}

// spread passes channels-last on through the layers that prefer one layout on both sides, and reports
// whether that changed a region.
func (r *regions) spread() (changed bool) {
	for i := range r.plan.Nodes {
		n := &r.plan.Nodes[i]
		if l, ok := n.Layer.(layer.Converter); !ok || l.Prefers() != layer.PrefersSame || !r.last(n.In[0]) && !r.last(n.OutValue) {
			continue
		}
		for _, v := range []int{n.In[0], n.OutValue} {
			if root := r.find(v); !r.gains[root] && !r.indifferent(v) {
				r.gains[root], changed = true, true
			}
		}
	}
	return changed
}

// follows reports whether a node works in either layout.
func (r *regions) follows(n *Node) bool {
	if n.Alias {
		in, out := r.plan.Values[n.In[0]].Shape, r.plan.Values[n.OutValue].Shape
		return len(in) > 0 && len(out) > 0 && in[0] == out[0]
	}
	l, ok := n.Layer.(layer.Follower)
	return ok && l.ChannelsLast() != nil
}

// indifferent reports whether both layouts of a value are the same.
func (r *regions) indifferent(v int) bool { return autodiff.OneLayout(r.plan.Values[v].Shape) }

func (r *regions) find(v int) int {
	for r.parent[v] != v {
		r.parent[v] = r.parent[r.parent[v]]
		v = r.parent[v]
	}
	return v
}

func (r *regions) join(a, b int) {
	a, b = r.find(a), r.find(b)
	r.parent[b], r.gains[a], r.pinned[a] = a, r.gains[a] || r.gains[b], r.pinned[a] || r.pinned[b]
}

func (r *regions) pin(values ...int) {
	for _, v := range values {
		r.pinned[r.find(v)] = true
	}
}

// last reports whether a value is stored channels-last.
func (r *regions) last(v int) bool { return r.gains[r.find(v)] && !r.pinned[r.find(v)] }

// transposes reports whether the node swaps the two axes of its input in memory.
func (n *Node) transposes() bool { return n.Kind == "transpose" && !n.Alias && !n.custom }

// skipTranspose makes an alias of a transpose that has one side channels-last, and so would move
// nothing. The node keeps its layer for those who convert the network.
func (p compiler) skipTranspose(n *Node) {
	root := p.Values[n.In[0]].Root
	n.Alias, n.Work = true, 0
	p.Values[root].users += p.Values[n.OutValue].users - 1
	p.moveRoot(n.OutValue, root)
}
