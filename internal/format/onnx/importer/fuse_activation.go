package importer

import (
	"fmt"
	"math"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Exporters write activations that have no operator as arithmetic, each in its own order. The
// importer brings such arithmetic into a normal form, using only identities that hold for every
// real x, and compares that with the normal forms of the activations.

// term is a function of x in normal form: a coefficient times a sorted product of factors.
type term struct {
	coefficient float64
	factors     []string
}

// maxTermLength bounds the text of a term. Those of the activations are far shorter.
const maxTermLength = 200

func literal(c float64) term { return term{coefficient: c} }

func identity() term { return term{1, []string{"x"}} }

// String rounds to six digits, which absorbs the float32 rounding of 1/6 and of sqrt 2.
func (t term) String() string { return fmt.Sprintf("%.6g%v", t.coefficient, t.factors) }

func (t term) times(u term) term {
	return term{t.coefficient * u.coefficient, slices.Sorted(slices.Values(slices.Concat(t.factors, u.factors)))}
}

// apply returns f(t) for a function that the normal form does not look into.
func (t term) apply(f string) term { return term{1, []string{fmt.Sprintf("%s(%v)", f, t)}} }

// plus returns t + c as c (1 + t/c).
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

// clip returns min(max(t, 0), high) as high clip(t/high). high must be positive.
func (t term) clip(high float64) term {
	return t.times(literal(1 / high)).apply("clip").times(literal(high))
}

func (t term) sigmoid() term { return t.times(literal(-1)).apply("Exp").plus(1).reciprocal() }

func (t term) hardSigmoid(alpha, beta float64) term {
	return t.times(literal(alpha)).plus(beta).clip(1)
}

// activations maps the normal form of each activation to its operator.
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

// matchActivation finds nodes, starting with i, that together compute an activation. It
// returns the node that replaces them, or nil.
func (im *importer) matchActivation(i int) (fused *pb.NodeProto, members []int) {
	inputs := im.nodes[i].GetInput()
	at := slices.IndexFunc(inputs, func(name string) bool { _, ok := im.variables[name]; return ok })
	if at < 0 {
		return nil, nil
	}
	x, known := inputs[at], activations()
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
		if op := known[y.String()]; op != nil && len(all) > 1 && all[0] == i && im.closed(all) {
			fused = &pb.NodeProto{OpType: op.GetOpType(), Name: n.GetName(), Attribute: op.GetAttribute(), Input: []string{x}, Output: n.GetOutput()}
			members = all
		}
	}
	return fused, members
}

// normalForm returns the output of n as a term. ok is false unless every input is one of the
// terms or a scalar, and the normal form has a rule for n. rank is that of x.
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
