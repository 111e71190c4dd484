package onnx

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Operator sets before version 17 have no layer normalisation, so exporters write its
// arithmetic:
//
//	r = ReduceMean(x)    d = x - r    v = ReduceMean(d²)    y = d / Sqrt(v + epsilon) * weight + bias
//
// One node replaces it before the graph is read.
const normSteps = 9

// norm returns the LayerNormalization that the nodes from i on amount to, or nil.
func (im *importer) norm(i int) *pb.NodeProto {
	if i+normSteps > len(im.nodes) {
		return nil
	}
	nodes := im.nodes[i : i+normSteps]
	in := func(at int) []string { return nodes[at].GetInput() }
	for at, op := range []string{"ReduceMean", "Sub", "Pow", "ReduceMean", "Add", "Sqrt", "Div", "Mul", "Add"} {
		if nodes[at].GetOpType() != op || len(nodes[at].GetOutput()) != 1 || len(in(at)) == 0 {
			return nil
		}
	}
	out := func(at int) string { return nodes[at].GetOutput()[0] }
	x, d := in(0)[0], out(1)
	power, epsilon := im.beside(nodes[2], d), im.beside(nodes[4], out(3))
	weight, bias := im.beside(nodes[7], out(6)), im.beside(nodes[8], out(7))
	if !im.overLast(nodes[0]) || !im.overLast(nodes[3]) || !slices.Equal(in(1), []string{x, out(0)}) || in(3)[0] != out(2) || in(5)[0] != out(4) ||
		!slices.Equal(in(6), []string{d, out(5)}) || !slices.Equal(im.constant[power].F32, []float32{2}) || len(im.constant[epsilon].F32) != 1 ||
		weight == "" || bias == "" || !im.closed(fill(normSteps, func(at int) int { return i + at })) {
		return nil
	}
	return &pb.NodeProto{OpType: "LayerNormalization", Name: nodes[8].GetName(), Input: []string{x, weight, bias}, Output: nodes[8].GetOutput(),
		Attribute: []*pb.AttributeProto{attrFloat("epsilon", float64(im.constant[epsilon].F32[0]))}}
}

// beside returns the constant that n combines with name, or "" if it does not.
func (im *importer) beside(n *pb.NodeProto, name string) string {
	in := n.GetInput()
	if len(in) != 2 || !slices.Contains(in, name) {
		return ""
	}
	other := in[0]
	if other == name {
		other = in[1]
	}
	if _, known := im.constant[other]; !known {
		return ""
	}
	return other
}

// overLast reports whether a mean is taken over the last axis, given as -1.
func (im *importer) overLast(n *pb.NodeProto) bool {
	axes := attributeOf(n, "axes").GetInts()
	if len(n.GetInput()) > 1 {
		axes = im.constant[n.GetInput()[1]].I64
	}
	keep := attributeOf(n, "keepdims")
	return slices.Equal(axes, []int64{-1}) && (keep == nil || keep.GetI() == 1)
}
