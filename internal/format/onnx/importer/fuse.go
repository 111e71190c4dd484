package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// This file implements fusion, which replaces a pattern of several nodes with one node. A fusion must be correct for
// all inputs, so patterns are matched by their structure. No node outside the pattern may use one of its intermediate
// results.

// lookahead is the maximum number of consecutive nodes that are searched for one fusion pattern.
const lookahead = 24

// fuse replaces any activation or layer normalization pattern that starts at node i with a single node. It repeats
// until no such pattern is left there.
func (im *importer) fuse(i int) {
	for {
		n, members := im.matchLayerNorm(i)
		if n == nil {
			n, members = im.matchActivation(i)
		}
		if n == nil {
			return
		}
		last := len(members) - 1
		im.nodes[members[last]] = n
		for _, at := range slices.Backward(members[:last]) {
			im.nodes = slices.Delete(im.nodes, at, at+1)
		}
		im.countUses()
	}
}

// countUses counts the consumers of each value in the graph.
func (im *importer) countUses() {
	im.uses = map[string]int{}
	for _, n := range im.nodes {
		for _, name := range n.GetInput() {
			im.uses[name]++
		}
	}
	im.uses[im.output]++
}

// canFuse reports whether a group of nodes can be fused. That requires that no node outside the group uses an
// intermediate result, that is, the output of any member but the last.
func (im *importer) canFuse(members []int) bool {
	inside := map[string]int{"": im.uses[""]}
	for _, j := range members {
		for _, name := range im.nodes[j].GetInput() {
			inside[name]++
		}
	}
	return !slices.ContainsFunc(members[:len(members)-1], func(j int) bool {
		return slices.ContainsFunc(im.nodes[j].GetOutput(), func(out string) bool { return inside[out] < im.uses[out] })
	})
}

// isOp reports whether the node is the given standard operator, with the given number of inputs and a single output. It
// must have no attributes other than the listed ones. The node may be nil.
func isOp(n *pb.NodeProto, op string, inputs int, attributes ...string) bool {
	return n.GetOpType() == op && (n.GetDomain() == "" || n.GetDomain() == "ai.onnx") && len(n.GetInput()) == inputs && len(n.GetOutput()) == 1 &&
		!slices.ContainsFunc(n.GetAttribute(), func(a *pb.AttributeProto) bool { return !slices.Contains(attributes, a.GetName()) })
}

// static returns the named constant, or an empty tensor if it does not exist or depends on the batch size.
func (im *importer) static(name string) onnx.Tensor {
	if im.dynamic[name] != nil {
		return onnx.Tensor{}
	}
	return im.constant[name]
}

// scalar returns the value of a float constant that has a single element. ok is false if broadcasting the constant
// would add axes to a tensor of the given rank. It is also false if the constant is an entry of the PyTorch state_dict.
func (im *importer) scalar(name string, rank int) (v float64, ok bool) {
	t := im.static(name)
	if len(t.F32) != 1 || len(t.Shape) > rank || im.module.Stores(t.Name) {
		return 0, false
	}
	return float64(t.F32[0]), true
}

// reducesAxis reports whether the node is the given reduction operator with keepdims set, and reduces a single axis
// that is among those listed.
func (im *importer) reducesAxis(n *pb.NodeProto, op string, oneOf ...int64) bool {
	axes := attributeOf(n, "axes").GetInts()
	if isOp(n, op, 2, "keepdims", "noop_with_empty_axes") {
		axes = im.static(n.GetInput()[1]).I64
	} else if !isOp(n, op, 1, "keepdims", "axes") {
		return false
	}
	keep := attributeOf(n, "keepdims")
	return len(axes) == 1 && slices.Contains(oneOf, axes[0]) && (keep == nil || keep.GetI() == 1)
}

// onFeatureAxis reports whether the node's axis attribute selects the feature axis of a (batch, features) matrix.
func onFeatureAxis(n *pb.NodeProto) bool {
	axis := attributeOf(n, "axis").GetI()
	return axis == 1 || axis == -1
}
