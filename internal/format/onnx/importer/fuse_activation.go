package importer

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// If ONNX has no operator for an activation, exporters spell it out in arithmetic, and each exporter orders the
// operations differently. The importer rewrites such arithmetic to a normal form, using only identities that hold for
// every real x. It then compares the result with the normal forms of the known activations.

// term is a symbolic function of one variable x, in normal form: a coefficient times a sorted product of factors.
type term struct {
	coefficient float64
	factors     []string
}

// maxTermLength is the maximum length of a symbolic term's text. Longer terms are abandoned, because all known
// activations are far shorter.
const maxTermLength = 200

func literal(c float64) term { return term{coefficient: c} }

func identity() term { return term{1, []string{"x"}} }

// String formats the term for comparison. It rounds the coefficient to six digits, which hides the float32 rounding of
// constants such as 1/6 and √2.
func (t term) String() string { return fmt.Sprintf("%.6g%v", t.coefficient, t.factors) }

func (t term) times(u term) term {
	return term{t.coefficient * u.coefficient, slices.Sorted(slices.Values(slices.Concat(t.factors, u.factors)))}
}

// apply wraps the term in a function, such as "Exp", which the normal form treats as opaque.
func (t term) apply(f string) term { return term{1, []string{fmt.Sprintf("%s(%v)", f, t)}} }

// plus adds a constant c to the term t. The sum is normalized to the form c·(1 + t/c).
func (t term) plus(c float64) term {
	if c == 0 {
		return t
	}
	return t.times(literal(1 / c)).apply("1+").times(literal(c))
}

func (t term) reciprocal() term {
	if t.factors == nil {
		return literal(1 / t.coefficient)
	}
	return term{1, t.factors}.apply("1/").times(literal(1 / t.coefficient))
}

// clip clamps the term t to the range from 0 to high, which must be positive. The result is normalized to the form
// high·clip(t/high).
func (t term) clip(high float64) term {
	return t.times(literal(1 / high)).apply("clip").times(literal(high))
}

func (t term) sigmoid() term { return t.times(literal(-1)).apply("Exp").plus(1).reciprocal() }

func (t term) hardSigmoid(alpha, beta float64) term {
	return t.times(literal(alpha)).plus(beta).clip(1)
}

// activations maps the normal form of each known activation function to the equivalent ONNX operator.
func activations() map[string]*pb.NodeProto {
	x := identity()
	return map[string]*pb.NodeProto{
		x.times(literal(1 / math.Sqrt2)).apply("Erf").plus(1).times(x).times(literal(0.5)).String(): {OpType: "Gelu"},

		x.times(x.sigmoid()).String():                {OpType: "Swish"},
		x.times(x.hardSigmoid(1./6, 0.5)).String():   {OpType: "HardSwish"},
		x.hardSigmoid(1./6, 0.5).String():            {OpType: "HardSigmoid", Attribute: []*pb.AttributeProto{onnx.AttrFloat("alpha", 1./6)}},
		x.hardSigmoid(0.2, 0.5).String():             {OpType: "HardSigmoid"},
		x.apply("Exp").plus(1).apply("Log").String(): {OpType: "Softplus"},
	}
}

// matchActivation looks for a group of nodes that starts at node i and computes an activation function. It returns the
// replacement node and the indices of the group's nodes, or nil.
func (im *importer) matchActivation(i int) (fused *pb.NodeProto, members []int) {
	inputs := im.nodes[i].GetInput()
	at := slices.IndexFunc(inputs, func(name string) bool { _, ok := im.variables[name]; return ok })
	if at < 0 {
		return nil, nil
	}
	x, known := inputs[at], activations()
	// For each value that is derived from x, track its symbolic form and the nodes that compute it.
	terms, needs := map[string]term{x: identity()}, map[string][]int{}
	for j := i; j < min(i+lookahead, len(im.nodes)); j++ {
		n := im.nodes[j]
		y, ok := im.normalForm(n, terms, len(im.batchShape(im.variables[x])))
		if !ok || y.factors == nil || len(y.String()) > maxTermLength {
			if j == i {
				break
			}
			continue
		}
		all := []int{j}
		for _, name := range n.GetInput() {
			all = append(all, needs[name]...)
		}
		all = slices.Compact(slices.Sorted(slices.Values(all)))
		terms[n.GetOutput()[0]], needs[n.GetOutput()[0]] = y, all
		// Keep looking after a match, because a longer pattern may contain it, as HardSwish contains HardSigmoid.
		if op := known[y.String()]; op != nil && len(all) > 1 && all[0] == i && im.canFuse(all) {
			fused = &pb.NodeProto{OpType: op.GetOpType(), Name: n.GetName(), Attribute: op.GetAttribute(), Input: []string{x}, Output: n.GetOutput()}
			members = all
		}
	}
	return fused, members
}

// normalForm returns a node's output as a symbolic function of the activation's input. The last argument is the rank of
// that input. ok is false if the operator is not supported, or if one of its inputs is neither in the given map of
// symbolic terms nor a scalar constant.
func (im *importer) normalForm(n *pb.NodeProto, terms map[string]term, rank int) (y term, ok bool) {
	var in []term
	for _, name := range n.GetInput() {
		t, ok := terms[name]
		if !ok {
			if t.coefficient, ok = im.scalar(name, rank); !ok {
				return term{}, false
			}
		}
		in = append(in, t)
	}
	attribute := func(name string, fallback float64) float64 {
		if a := attributeOf(n, name); a != nil {
			return float64(a.GetF())
		}
		return fallback
	}
	if isOp(n, "Clip", 1, "min", "max") {
		in = append(in, literal(attribute("min", math.Inf(-1))), literal(attribute("max", math.Inf(1))))
	}
	switch {
	case isOp(n, "Mul", 2):
		return in[0].times(in[1]), true
	case isOp(n, "Div", 2):
		return in[0].times(in[1].reciprocal()), true
	case isOp(n, "Add", 2) && in[0].factors == nil:
		return in[1].plus(in[0].coefficient), true
	case isOp(n, "Add", 2):
		return in[0].plus(in[1].coefficient), in[1].factors == nil
	case isOp(n, "Neg", 1):
		return in[0].times(literal(-1)), true
	case isOp(n, "Reciprocal", 1):
		return in[0].reciprocal(), true
	case isOp(n, "Exp", 1), isOp(n, "Log", 1), isOp(n, "Erf", 1):
		return in[0].apply(n.GetOpType()), true
	case isOp(n, "Sigmoid", 1):
		return in[0].sigmoid(), true
	case isOp(n, "HardSigmoid", 1, "alpha", "beta"):
		return in[0].hardSigmoid(attribute("alpha", 0.2), attribute("beta", 0.5)), true
	case isOp(n, "Clip", 3), isOp(n, "Clip", 1, "min", "max"):
		low, high := in[1], in[2]
		return in[0].clip(high.coefficient), low.factors == nil && high.factors == nil && low.coefficient == 0 && high.coefficient > 0
	}
	return term{}, false
}
