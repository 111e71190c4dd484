package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// A fusion replaces several nodes by one. It must hold for all inputs, so patterns are matched
// by their structure, and no node outside the pattern may read an intermediate result.

// lookahead is the number of nodes that a pattern may span.
const lookahead = 24

// fuse rewrites the graph until no activation or normalization pattern starts at node i.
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

// countUses counts how often each value is read.
func (im *importer) countUses() {
	im.uses = map[string]int{}
	for _, n := range im.nodes {
		for _, name := range n.GetInput() {
			im.uses[name]++
		}
	}
	im.uses[im.output]++
}

// closed reports whether only these nodes read the outputs of all but the last of them.
func (im *importer) closed(members []int) bool {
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

// isOp reports whether n is a standard operator with that many inputs, one output, and no
// attributes other than the named ones. n may be nil.
func isOp(n *pb.NodeProto, op string, inputs int, attributes ...string) bool {
	return n.GetOpType() == op && (n.GetDomain() == "" || n.GetDomain() == "ai.onnx") && len(n.GetInput()) == inputs && len(n.GetOutput()) == 1 &&
		!slices.ContainsFunc(n.GetAttribute(), func(a *pb.AttributeProto) bool { return !slices.Contains(attributes, a.GetName()) })
}

// static returns a constant that does not depend on the batch size, or an empty tensor.
func (im *importer) static(name string) onnx.Tensor {
	if im.dynamic[name] != nil {
		return onnx.Tensor{}
	}
	return im.constant[name]
}

// scalar returns the value of a float constant with one element, provided that broadcasting it
// adds no axes to a tensor of the given rank, and that it is not a tensor of the module.
func (im *importer) scalar(name string, rank int) (v float64, ok bool) {
	t := im.static(name)
	if len(t.F32) != 1 || len(t.Shape) > rank || im.module.Stores(t.Name) {
		return 0, false
	}
	return float64(t.F32[0]), true
}

// reducesAxis reports whether n is the reduction op over exactly one of the given axes, and
// keeps that axis.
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

// onFeatureAxis reports whether the attribute axis of n names the columns of a matrix.
func onFeatureAxis(n *pb.NodeProto) bool {
	axis := attributeOf(n, "axis").GetI()
	return axis == 1 || axis == -1
}
