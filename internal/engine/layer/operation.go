package layer

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
)

// operationKinds lists the primitive operations from which a job can compose its own layers and losses.
func operationKinds() []LayerKind {
	type value = autodiff.Value
	return []LayerKind{
		binaryOperation("subtract", "the first input minus the second", value.Sub),
		binaryOperation("multiply", "the product of two inputs", value.Mul),
		binaryOperation("divide", "the first input divided by the second", value.Div),
		binaryOperation("maximum", "the larger of two inputs", value.Max),
		binaryOperation("minimum", "the smaller of two inputs", value.Min),
		binaryOperation("greater", "1 where the first input is greater than the second, otherwise 0", value.Greater),
		binaryOperation("equal", "1 where two inputs are equal, otherwise 0", value.Equal),
		whereKind(),
		unaryOperation("exp", "the exponential function", value.Exp),
		unaryOperation("log", "the natural logarithm", value.Log),
		unaryOperation("sqrt", "the square root", value.Sqrt),
		unaryOperation("abs", "the absolute value", value.Abs),
		unaryOperation("sin", "the sine", value.Sin),
		unaryOperation("cos", "the cosine", value.Cos),
		unaryOperation("erf", "the error function", value.Erf),
		unaryOperation("floor", "rounds down to an integer; its gradient is 0", value.Floor),
		powKind(),
		unaryOperation("stop_gradient", "returns its input, and passes no gradient back, like detach in PyTorch", value.StopGradient),
		reduceKind(), gatherKind(), dotKind(), matMulKind(), constantValueKind(),
	}
}

func unaryOperation(name, summary string, f func(autodiff.Value) autodiff.Value) LayerKind {
	return LayerKind{Entry: schema.Entry{Name: name, Class: schema.ClassLayer, Shapes: schema.SameShape, Summary: summary}, Fit: func(s *Site) Fitted {
		s.one(name)
		return s.compose(f(s.operand()))
	}}
}

func powKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "pow", Class: schema.ClassLayer, Shapes: schema.SameShape, Summary: "raises every element to a power",
			Fields: []schema.Field{schema.Number("exponent", 0, "the exponent, which must be an integer if the input can be negative").AtLeast(-64).AtMost(64).Needed().Nameless()}},
		Fit: func(s *Site) Fitted {
			s.one("pow")
			return s.compose(s.operand().Pow(s.Float("exponent")))
		},
	}
}

// valueField returns the schema of the "value" field, which supplies a constant as the second operand of a binary
// operation.
func valueField() schema.Field {
	return schema.Field{Name: "value", Type: schema.TypeNumber, Summary: "a constant to use instead of a second input"}.Nameless()
}

func binaryOperation(name, summary string, f func(a, b autodiff.Value) autodiff.Value) LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: name, Class: schema.ClassLayer, Shapes: "(…), (…) -> (…)", Fields: []schema.Field{valueField()},
			Summary: summary + ", elementwise and with broadcasting. It takes `from: [a, b]`"},
		Fit: func(s *Site) Fitted { return s.fitBinary(name, f) },
	}
}

func (s *Site) fitBinary(kind string, f func(a, b autodiff.Value) autodiff.Value) Fitted {
	x := s.operands()
	if s.Has("value") {
		x = append(x, x[0].Const(s.Float("value")))
	}
	if len(x) != 2 {
		s.Fail("from", "%s needs two inputs, as in from: [a, b], or one input and the field value", kind)
		return Fitted{}
	}
	if !s.floats(kind) || !s.broadcasts(kind, x...) {
		return Fitted{}
	}
	return s.compose(f(x[0], x[1]))
}

// several checks that the layer has exactly n inputs and that none of them holds tokens. usage describes the expected
// inputs in the error message.
func (s *Site) several(kind string, n int, usage string) bool {
	if len(s.In) != n {
		s.Fail("from", "%s needs %s", kind, usage)
		return false
	}
	return s.floats(kind)
}

func whereKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "where", Class: schema.ClassLayer, Shapes: "(…), (…), (…) -> (…)",
			Summary: "takes `from: [condition, a, b]`, and returns `a` where the condition is not 0 and `b` elsewhere. The inputs are broadcast"},
		Fit: func(s *Site) Fitted {
			x := s.operands()
			if !s.several("where", 3, "three inputs, as in from: [condition, a, b]") || !s.broadcasts("where", x...) {
				return Fitted{}
			}
			return s.compose(x[0].Where(x[1], x[2]))
		},
	}
}

func reduceKind() LayerKind {
	type value = autodiff.Value
	reductions := map[string]func(value, int) value{"sum": value.Sum, "mean": value.Mean, "max": value.ReduceMax, "logsumexp": value.LogSumExp}
	return LayerKind{
		Entry: schema.Entry{Name: "reduce", Class: schema.ClassLayer, Shapes: "(…, n, …) -> (…, 1, …)", Summary: "reduces one axis to length 1",
			Fields: []schema.Field{schema.Word("kind", "sum", []string{"sum", "mean", "max", "logsumexp"}, "the reduction").Nameless(), axisField(-1, "to reduce")}},
		Fit: func(s *Site) Fitted {
			x, axis, ok := s.along("reduce")
			if !ok {
				return Fitted{}
			}
			return s.compose(reductions[s.Text("kind")](x, axis))
		},
	}
}

// maxIndices limits indices and token ids that are stored as float32, which represents integers exactly only up to
// 2^24.
const maxIndices = 1 << 24

func gatherKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "gather", Class: schema.ClassLayer, Shapes: "(…, n), (…, m) -> (…, m)",
			Summary: "selects elements of the last axis by index, such as the score of the target class in a loss. It takes `from: [x, index]`. The " +
				"other axes are broadcast, and an index that is out of range gives 0"},
		Fit: fitGather,
	}
}

func fitGather(s *Site) Fitted {
	if !s.several("gather", 2, "two inputs, as in from: [x, index]") {
		return Fitted{}
	}
	x := s.operands()
	result, source, ok := autodiff.GatherShapes(x[0], x[1])
	switch {
	case !ok:
		s.Fail("from", "the inputs of gather have the shapes %s, which do not match; all axes except the last must be equal in both inputs, or have length 1", shapesString(x))
	case source[len(source)-1] > maxIndices:
		s.Fail("from", "gather can pick from at most %d elements, but the last axis has %d", maxIndices, source[len(source)-1])
	case s.fits("gather", result, maxBroadcast) && s.fits("gather", source, maxBroadcast):
		return s.compose(x[0].Gather(x[1]))
	}
	return Fitted{}
}

func dotKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "dot", Class: schema.ClassLayer, Shapes: "(…, n), (…, n) -> (…, 1)", Summary: "the inner product of two inputs along " +
			"the last axis. It takes `from: [a, b]`"},
		Fit: func(s *Site) Fitted {
			switch x := s.operands(); {
			case len(x) != 2 || !slices.Equal(x[0].Shape, x[1].Shape):
				s.Fail("from", "dot needs two inputs of the same shape, as in from: [a, b]")
			case !s.floats("dot"):
			case len(x[0].Shape) == 0:
				s.Fail("from", "dot needs vectors, but its inputs are single numbers")
			default:
				return s.compose(x[0].Mul(x[1]).Sum(len(x[0].Shape) - 1))
			}
			return Fitted{}
		},
	}
}

func matMulKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "matmul", Class: schema.ClassLayer, Shapes: "(…, m, k), (…, k, n) -> (…, m, n)",
			Summary: "the matrix product of two inputs, given as `from: [a, b]`. To multiply by trained weights, use `dense`",
			Fields:  []schema.Field{schema.Boolean("transposed", false, "transposes the second input, which then has the shape (…, n, k)")}},
		Fit: fitMatMul,
	}
}

func fitMatMul(s *Site) Fitted {
	if !s.several("matmul", 2, "two inputs, as in from: [a, b]") {
		return Fitted{}
	}
	x := s.operands()
	a, b, rows := x[0], x[1], len(x[1].Shape)-2
	if rows >= 0 && s.Bool("transposed") {
		order := make([]int, rows, rows+2)
		for i := range order {
			order[i] = i
		}
		b = b.Transpose(append(order, rows+1, rows)...)
	}
	if rows < 0 || len(a.Shape) != rows+2 || !slices.Equal(a.Shape[:rows], b.Shape[:rows]) || a.Shape[rows+1] != b.Shape[rows] {
		s.Fail("from", "matmul cannot multiply inputs of the shapes %s; it needs matrices (…, m, k) and (…, k, n). With transposed: true, the second must be (…, n, k)", shapesString(x))
		return Fitted{}
	}
	if !s.fits("matmul", slices.Concat(a.Shape[:rows+1], b.Shape[rows+1:]), maxBroadcast) {
		return Fitted{}
	}
	return s.compose(a.MatMul(b))
}

func constantValueKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "values", Class: schema.ClassLayer, Shapes: "(…) -> (n)", Summary: "outputs a constant vector for each record or " +
			"position of its input. The input's values are ignored",
			Fields: []schema.Field{
				schema.Field{Name: "of", Type: schema.TypeNumbers, Summary: "the elements of the vector"}.Needed().Nameless(),
				schema.Field{Name: "runs", Type: schema.TypeIntegers, Summary: "run-length encodes a long vector. Each element of `of` starts a run, and " +
					"this list gives the length of each run"}.AtLeast(1),
				{Name: "step", Type: schema.TypeNumber, Summary: "the difference between consecutive elements of a run. By default, a run repeats its first element"},
			}},
		Fit: func(s *Site) Fitted {
			values := s.Floats("of")
			s.single("values")
			if len(values) == 0 {
				s.Fail("of", "is empty; give at least one number")
			}
			if s.Has("runs") {
				values = s.expandRuns(values)
			}
			return s.compose(s.operand().Const(values...).Reshape(len(values)))
		},
	}
}

// expandRuns decodes the run-length encoded values of a constant. Each run is an arithmetic sequence. starts holds the
// first value of each run, the layer's "runs" field holds their lengths, and its "step" field holds the increment. The
// encoding keeps masks and index tables short in a job file.
func (s *Site) expandRuns(starts []float64) (values []float64) {
	runs, step := s.Ints("runs"), s.Float("step")
	if len(runs) != len(starts) {
		s.Fail("runs", "the list `runs` has %d entries, but the list `of` has %d; give one run length for each number in `of`", len(runs), len(starts))
		return starts
	}
	for i, n := range runs {
		if n > maxIndices-len(values) {
			s.Fail("runs", "the run lengths add up to more than %d elements; use a smaller constant", maxIndices)
			return starts
		}
		for k := range n {
			values = append(values, starts[i]+float64(float64(k)*step))
		}
	}
	return values
}

func parameterKind() LayerKind {
	return LayerKind{
		Entry: schema.Entry{Name: "parameter", Class: schema.ClassLayer, Shapes: "(…) -> shape",
			Summary: "outputs a trainable tensor for each record or position of its input. The input's values are ignored. The tensor is copied for " +
				"every record, so use `dense` for large matrices",
			Fields: []schema.Field{
				schema.Field{Name: "shape", Type: schema.TypeIntegers, Summary: "the shape of the tensor. The default is a vector as long as the input's last axis"}.AtLeast(1).Nameless(),
				schema.Number("initial", 0, "initial value of all elements"),
				schema.Number("deviation", 0, "if above 0, the tensor is initialized from a normal distribution with mean 0 and this standard deviation. "+
					"It cannot be combined with `initial`").AtLeast(0),
			}},
		Fit: fitParameter,
	}
}

func fitParameter(s *Site) Fitted {
	in, _ := s.single("parameter")
	w := Param{Name: "weight", Shape: s.Ints("shape"), Init: Init{Kind: "constant", Value: s.Float("initial"), Deviation: s.Float("deviation")}}
	if len(w.Shape) == 0 {
		w.Shape = []int{shapes.Size(in[max(len(in)-1, 0):])}
	}
	if w.Init.Deviation > 0 {
		w.Init.Kind = "normal"
		if w.Init.Value != 0 {
			s.Fail("initial", "initial and deviation are both set, but a parameter starts either constant or random; choose one of them, and use an add layer if you need an offset")
		}
	}
	if !s.fits("parameter", w.Shape, maxBroadcast) {
		return Fitted{}
	}
	return s.compose(s.operand().Parameter(w.Shape...), w)
}
