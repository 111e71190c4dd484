package onnx

import (
	"math"
	"slices"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Exporters write activations that have no operator as arithmetic, and no two do it alike.
// Such nodes are recognised by what they compute: the curve from x to y, at some points. One
// node replaces them before the graph is read.

// curve is an activation and the operator that replaces its arithmetic.
type curve struct {
	op         string
	attributes []*pb.AttributeProto
	at         func(x float64) float64
}

func curves() []curve {
	hard := func(slope float64) func(x float64) float64 {
		return func(x float64) float64 { return min(max(float64(slope*x)+0.5, 0), 1) }
	}
	return []curve{
		{op: "Gelu", at: func(x float64) float64 { return x / 2 * (1 + math.Erf(x/math.Sqrt2)) }},
		{op: "Swish", at: func(x float64) float64 { return x / (1 + math.Exp(-x)) }},
		{op: "HardSwish", at: func(x float64) float64 { return x * hard(1./6)(x) }},
		{op: "HardSigmoid", at: hard(1. / 6), attributes: []*pb.AttributeProto{attrFloat("alpha", 1./6)}},
		{op: "HardSigmoid", at: hard(0.2)},
		{op: "Softplus", at: func(x float64) float64 { return math.Log1p(math.Exp(x)) }},
	}
}

// points returns values of x on both sides of every bend, but none at a bend.
func points() []float64 {
	return fill(41, func(i int) float64 { return float64(0.37*float64(i)) - 7.5 })
}

// simplify replaces arithmetic that amounts to an activation or a normalisation.
func (im *importer) simplify() {
	im.count()
	for i := 0; i < len(im.nodes); i++ {
		if n := im.norm(i); n != nil {
			im.nodes = slices.Replace(im.nodes, i, i+normSteps, n)
			im.count()
		}
		c, members := im.curveAt(i)
		if members == nil {
			continue
		}
		last := im.nodes[members[len(members)-1]]
		im.nodes[members[len(members)-1]] = &pb.NodeProto{OpType: c.op, Name: last.GetName(), Attribute: c.attributes,
			Input: []string{im.variable(im.nodes[i])}, Output: last.GetOutput()}
		for _, at := range slices.Backward(members[:len(members)-1]) {
			im.nodes = slices.Delete(im.nodes, at, at+1)
		}
		im.count()
	}
}

// count counts how often each value is read.
func (im *importer) count() {
	im.uses = map[string]int{}
	for _, n := range im.nodes {
		for _, name := range n.GetInput() {
			im.uses[name]++
		}
	}
	im.uses[im.output]++
}

// variable returns the only input of a node that is not a constant, "" if there are several.
func (im *importer) variable(n *pb.NodeProto) string {
	x := ""
	for _, name := range n.GetInput() {
		if _, known := im.constant[name]; !known && name != "" && name != x {
			if x != "" {
				return ""
			}
			x = name
		}
	}
	return x
}

// curveAt finds nodes, starting with i, that together compute an activation.
func (im *importer) curveAt(i int) (found curve, members []int) {
	x := im.variable(im.nodes[i])
	if x == "" {
		return curve{}, nil
	}
	values, needs := map[string][]float64{x: points()}, map[string][]int{}
	for j := i; j < min(i+reach, len(im.nodes)); j++ {
		n := im.nodes[j]
		y := im.evaluate(n, values, len(points()))
		if y == nil {
			continue
		}
		out, all := n.GetOutput()[0], []int{j}
		for _, name := range n.GetInput() {
			all = append(all, needs[name]...)
		}
		slices.Sort(all)
		all = slices.Compact(all)
		values[out], needs[out] = y, all
		for _, c := range curves() {
			if len(all) > 1 && all[0] == i && same(y, c.at) && im.closed(all) {
				found, members = c, all
			}
		}
	}
	return found, members
}

func same(y []float64, f func(x float64) float64) bool {
	for i, x := range points() {
		if want := f(x); !(math.Abs(y[i]-want) <= 1e-5*(1+math.Abs(want))) {
			return false
		}
	}
	return true
}

// closed reports whether only these nodes read the outputs of all but the last of them.
func (im *importer) closed(members []int) bool {
	inside := map[string]int{}
	for _, j := range members {
		for _, name := range im.nodes[j].GetInput() {
			inside[name]++
		}
	}
	return !slices.ContainsFunc(members[:len(members)-1], func(j int) bool {
		out := im.nodes[j].GetOutput()[0]
		return inside[out] != im.uses[out]
	})
}

// evaluate computes a node at count points. Its inputs must be known values or constants of
// one element; otherwise the result is nil.
func (im *importer) evaluate(n *pb.NodeProto, values map[string][]float64, count int) []float64 {
	if len(n.GetOutput()) != 1 || len(n.GetInput()) == 0 || len(n.GetInput()) > 3 {
		return nil
	}
	constant := func(v float64) []float64 { return slices.Repeat([]float64{v}, count) }
	in := [3][]float64{nil, constant(math.Inf(-1)), constant(math.Inf(1))} // the bounds of Clip may be missing
	for k, name := range n.GetInput() {
		if v, ok := values[name]; ok {
			in[k] = v
		} else if t := floats32(im.constant[name]); len(t.F32) == 1 {
			in[k] = constant(float64(t.F32[0]))
		} else if name != "" {
			return nil
		}
	}
	alpha, beta := 0.2, 0.5
	for _, a := range n.GetAttribute() {
		switch v := float64(a.GetF()); a.GetName() {
		case "min":
			in[1] = constant(v)
		case "max":
			in[2] = constant(v)
		case "alpha":
			alpha = v
		case "beta":
			beta = v
		case "to":
			alpha = float64(a.GetI())
		}
	}
	if _, ok := compute(n.GetOpType(), 0, 0, 0, 0, 0); !ok || in[0] == nil {
		return nil
	}
	return fill(count, func(i int) float64 {
		y, _ := compute(n.GetOpType(), in[0][i], in[1][i], in[2][i], alpha, beta)
		return y
	})
}

// compute applies an operator to one element of each input. ok is false if the operator is
// not arithmetic. alpha and beta belong to HardSigmoid; alpha is also the type for Cast.
func compute(op string, a, b, c, alpha, beta float64) (y float64, ok bool) {
	switch op {
	case "Add":
		return a + b, true
	case "Sub":
		return a - b, true
	case "Mul":
		return a * b, true
	case "Div":
		return a / b, true
	case "Pow":
		return math.Pow(a, b), true
	case "Clip":
		return min(max(a, b), c), true
	case "Relu":
		return max(a, 0), true
	case "HardSigmoid":
		return min(max(float64(alpha*a)+beta, 0), 1), true
	case "Neg":
		return -a, true
	case "Less":
		return float64(flag(a < b)), true
	case "Not":
		return 1 - a, true
	case "Cast":
		return casted(a, pb.TensorProto_DataType(alpha)), true
	case "Reciprocal":
		return 1 / a, true
	case "Exp":
		return math.Exp(a), true
	case "Log":
		return math.Log(a), true
	case "Erf":
		return math.Erf(a), true
	case "Tanh":
		return math.Tanh(a), true
	case "Sigmoid":
		return 1 / (1 + math.Exp(-a)), true
	case "Softplus":
		return math.Log1p(math.Exp(a)), true
	}
	return 0, false
}

// casted converts a number to another type.
func casted(v float64, to pb.TensorProto_DataType) float64 {
	switch to {
	case pb.TensorProto_FLOAT, pb.TensorProto_DOUBLE:
		return v
	case pb.TensorProto_INT32, pb.TensorProto_INT64:
		return math.Trunc(v)
	case pb.TensorProto_BOOL:
		return float64(flag(v != 0))
	}
	return math.NaN()
}
