package importer

import (
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// fact is what is known of a value, given that the input holds token ids.
type fact int

const (
	unknown   fact = iota
	isToken        // equals the input
	isShifted      // the input plus a constant
	isZero
	isOne
)

// simplifyLookups lets embeddings read the input directly. TensorFlow wraps negative indices
// around before each Gather, with Where or with the equivalent arithmetic:
//
//	index = x + rows if x < 0, else x
//
// Token ids are never negative, so index is x.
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

// infer returns what is known of the output of n.
func (im *importer) infer(n *pb.NodeProto, facts map[string]fact) fact {
	in := fill(len(n.GetInput()), func(i int) fact { return facts[n.GetInput()[i]] })
	both := func(a, b fact) bool { return in[0] == a && in[1] == b || in[0] == b && in[1] == a }
	var operand []float32 // the second input, if it is a scalar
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
