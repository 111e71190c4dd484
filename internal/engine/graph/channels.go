package graph

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/layer"
)

// The logical shape of an image is always (channels, height, width), but between layers it may be stored channels-last,
// as (height, width, channels). The same goes for any other value that has its channels on axis 0.
//
// Layers such as batch_norm and pooling work in either layout, and their output has the layout of their input. The
// values that they connect form a region with a common layout. Regions are bounded by convolutions, which can read and
// write both layouts, and by transposes.
//
// A region is stored channels-last if two conditions hold. First, it borders on a depthwise, int8 or mixed-precision
// convolution, either directly or through pointwise convolutions of stride 1. (Other convolutions are at least as fast
// with channels first.) Second, nothing needs the region's logical order: no other kind of layer reads or writes it,
// and it is not an input or an output of a network.
//
// This scheme adds no nodes, so no other code needs to know the layout of a value. The layout does not change any
// result.

// regions groups the values of a plan that must have the same memory layout. It is a disjoint-set forest.
type regions struct {
	plan   *Plan
	parent []int
	// These flags describe each region, which is a set of tensors that must have the same memory layout. They are
	// indexed by the region's root in the disjoint-set forest. gains is true if an adjacent convolution is faster with
	// channels-last. pinned is true if the region must stay channels-first.
	gains, pinned []bool
}

// chooseLayouts decides which values are stored channels-last, and configures their layers accordingly.
func (p compiler) chooseLayouts() {
	r := p.findRegions()
	for i := range p.Nodes {
		n := &p.Nodes[i]
		in, out := slices.ContainsFunc(n.In, r.channelsLast), r.channelsLast(n.OutValue)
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
		if n := &p.Nodes[i]; n.transposes() && r.channelsLast(n.In[0]) {
			r.pin(n.OutValue)
		}
	}
	return r
}

// add records the constraints that node n puts on the memory layouts (channels-first or channels-last) of its inputs
// and its output.
func (r *regions) add(n *Node) {
	values := slices.DeleteFunc(append([]int{n.OutValue}, n.In...), r.indifferent)
	converter, converts := n.Layer.(layer.Converter)
	switch {
	case n.custom:
		r.pin(values...)
	case n.permutes(1, 2, 0):
		r.pin(n.OutValue)
	case n.permutes(2, 0, 1):
		r.pin(n.In[0])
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

// spread propagates the channels-last layout through convolutions that prefer the same layout for their input and their
// output. It reports whether it has newly marked any region (a group of tensors that share one layout) as gaining from
// channels-last.
func (r *regions) spread() (changed bool) {
	for i := range r.plan.Nodes {
		n := &r.plan.Nodes[i]
		if l, ok := n.Layer.(layer.Converter); !ok || l.Prefers() != layer.PrefersSame || !r.channelsLast(n.In[0]) && !r.channelsLast(n.OutValue) {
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

// follows reports whether a node works with both channels-first and channels-last images, so that its output simply has
// the layout of its input.
func (r *regions) follows(n *Node) bool {
	if n.Alias {
		in, out := r.plan.Values[n.In[0]].Shape, r.plan.Values[n.OutValue].Shape
		return len(in) > 0 && len(out) > 0 && in[0] == out[0]
	}
	l, ok := n.Layer.(layer.Follower)
	return ok && l.ChannelsLast() != nil
}

// indifferent reports whether value v is the same in memory with channels first and with channels last.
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

// channelsLast reports whether a value is stored channels-last.
func (r *regions) channelsLast(v int) bool { return r.gains[r.find(v)] && !r.pinned[r.find(v)] }

// transposes reports whether the node transposes its input in memory, as a matrix of channels and positions.
func (n *Node) transposes() bool {
	return n.Kind == "transpose" && !n.Alias && !n.custom || n.permutes(1, 2, 0) || n.permutes(2, 0, 1)
}

// permutes reports whether the node puts the axes of its input into the given order. The two orders that matter here move
// the channels of an image to the end and back, as ConvNeXt does for its layer normalization. Unlike a transpose of two
// axes, such a node moves no data only if its image, and not its other side, is stored channels-last.
func (n *Node) permutes(order ...int) bool {
	return n.Kind == "permute" && !n.Alias && !n.custom && slices.Equal(n.Args.Ints("order"), order)
}

// skipTranspose turns a transpose into an alias of its input. It is used if one side of the transpose is stored
// channels-last, because no data need to move then. The node keeps its Layer, which converters to other formats still
// need.
func (p compiler) skipTranspose(n *Node) {
	root := p.Values[n.In[0]].Root
	n.Alias, n.Work = true, 0
	p.Values[root].users += p.Values[n.OutValue].users - 1
	p.moveRoot(n.OutValue, root)
}
