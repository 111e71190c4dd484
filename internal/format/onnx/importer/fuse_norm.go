package importer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// matchLayerNorm checks whether the nodes from index i onward compute a layer normalization, and returns an equivalent
// LayerNormalization node or nil. ONNX lacks that operator before opset 17, so exporters spell it out:
//
//	r = ReduceMean(x)    d = x - r    v = ReduceMean(d²)    y = d / Sqrt(v + epsilon) * weight + bias
func (im *importer) matchLayerNorm(i int) (fused *pb.NodeProto, members []int) {
	const steps = 9
	if i+steps > len(im.nodes) {
		return nil, nil
	}
	n := im.nodes[i : i+steps]
	if !im.reducesAxis(n[0], "ReduceMean", -1) || !isOp(n[1], "Sub", 2) || !isOp(n[2], "Pow", 2) || !im.reducesAxis(n[3], "ReduceMean", -1) ||
		!isOp(n[4], "Add", 2) || !isOp(n[5], "Sqrt", 1) || !isOp(n[6], "Div", 2) || !isOp(n[7], "Mul", 2) || !isOp(n[8], "Add", 2) {
		return nil, nil
	}
	in := func(at int) []string { return n[at].GetInput() }
	out := func(at int) string { return n[at].GetOutput()[0] }
	x, d := in(0)[0], out(1)
	rank := len(im.batchShape(im.variables[x]))
	power, _ := im.scalar(in(2)[1], rank)
	epsilon, isScalar := im.scalar(otherInput(n[4], out(3)), rank)
	weight, bias := otherInput(n[7], out(6)), otherInput(n[8], out(7))
	members = fill(steps, func(at int) int { return i + at })
	if !slices.Equal(in(1), []string{x, out(0)}) || in(2)[0] != d || power != 2 || in(3)[0] != out(2) || !isScalar || in(5)[0] != out(4) ||
		!slices.Equal(in(6), []string{d, out(5)}) || im.static(weight).F32 == nil || im.static(bias).F32 == nil || !im.canFuse(members) {
		return nil, nil
	}
	return &pb.NodeProto{OpType: "LayerNormalization", Name: n[8].GetName(), Input: []string{x, weight, bias}, Output: n[8].GetOutput(),
		Attribute: []*pb.AttributeProto{onnx.AttrFloat("epsilon", epsilon)}}, members
}

// otherInput takes one input of a binary operator, and returns the operator's other input. It returns "" if the given
// name is not an input.
func otherInput(n *pb.NodeProto, name string) string {
	if at := slices.Index(n.GetInput(), name); at >= 0 {
		return n.GetInput()[1-at]
	}
	return ""
}
