package importer

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// fact is a property that can be proved for a value in the graph, given that the network's input holds non-negative
// token IDs.
type fact int

const (
	unknown   fact = iota
	isToken        // isToken means that the value equals the input token IDs.
	isShifted      // isShifted means that the value is the input token IDs plus a constant.
	isZero
	isOne
)

// simplifyLookups connects embedding lookups directly to the network's input. Before each Gather, TensorFlow wraps
// negative indices around, using Where or equivalent arithmetic:
//
//	index = x + rows if x < 0, else x
//
// Token IDs are never negative, so the index is just x.
func (im *importer) simplifyLookups() {
	facts := map[string]fact{im.input: isToken}
	for i, n := range im.nodes {
		if im.table(n).F32 == nil {
			facts[n.GetOutput()[0]] = im.infer(n, facts)
		} else if facts[n.GetInput()[1]] == isToken {
			im.nodes[i] = &pb.NodeProto{OpType: "Gather", Domain: n.GetDomain(), Name: n.GetName(), Input: []string{n.GetInput()[0], im.input},
				Output: n.GetOutput(), Attribute: n.GetAttribute()}
		}
	}
	im.prune()
}

// infer derives a fact about a node's output from the known facts about its inputs.
func (im *importer) infer(n *pb.NodeProto, facts map[string]fact) fact {
	in := fill(len(n.GetInput()), func(i int) fact { return facts[n.GetInput()[i]] })
	both := func(a, b fact) bool { return in[0] == a && in[1] == b || in[0] == b && in[1] == a }
	var operand []float32 // operand holds the node's second input if that is a scalar constant.
	if len(in) == 2 {
		if t := im.static(n.GetInput()[1]); len(t.Shape) <= 1 && shapes.Size(t.Shape) == 1 {
			operand = floats32(t).F32
		}
	}
	wide := []pb.TensorProto_DataType{pb.TensorProto_INT32, pb.TensorProto_INT64, pb.TensorProto_FLOAT, pb.TensorProto_DOUBLE}
	switch {
	case isOp(n, "Identity", 1), isOp(n, "Cast", 1, "to") && slices.Contains(wide, pb.TensorProto_DataType(attributeOf(n, "to").GetI())):
		return in[0]
	case isOp(n, "Less", 2) && in[0] == isToken && slices.Equal(operand, []float32{0}), isOp(n, "Mul", 2) && both(isZero, isShifted):
		return isZero
	case isOp(n, "Not", 1) && in[0] == isZero:
		return isOne
	case isOp(n, "Add", 2) && in[0] == isToken && len(operand) == 1:
		return isShifted
	case isOp(n, "Mul", 2) && both(isOne, isToken), isOp(n, "Add", 2) && both(isZero, isToken),
		isOp(n, "Where", 3) && slices.Equal(in, []fact{isZero, isShifted, isToken}):
		return isToken
	}
	return unknown
}
