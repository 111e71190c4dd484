package onnx_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/internal/format/onnx/exporter"
	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/internal/testing/records"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// value is a tensor of a random graph. Its shape includes the batch axis.
type value struct {
	name  string
	shape []int
}

// generator builds a valid graph. Any value may be read again, and so may any constant.
type generator struct {
	*rand.Rand
	foreign
	batch  int // the fixed batch size, or 0
	values []value
	rows   int // 7 if the batch axis is dynamic: no other axis is a multiple of that
}

func choice[T any](g *generator, of ...T) T { return of[g.IntN(len(of))] }

// randomGraph returns the graph of a seed. One in four has a fixed batch size of 1.
func randomGraph(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 28))}
	g.name, g.rows = fmt.Sprint("seed ", seed), 7
	if seed%4 == 0 {
		g.batch, g.rows = 1, 1
	}
	g.in = records.Input(nn.Value{Shape: choice(g, []int{4}, []int{2}, []int{1}, []int{3, 4}, []int{2, 2}, []int{2, 4, 4}, []int{3, 5, 4}, []int{2, 1, 3})}, nn.Target{})
	g.values = []value{{"x", append([]int{g.rows}, g.in.AllFeatures()[0].Shape...)}}
	steps := []func(value){g.activation, g.pattern, g.pattern, g.arithmetic, g.arithmetic, g.dense, g.dense, g.merge, g.merge, g.alias, g.reshape,
		g.transpose, g.squeeze, g.reduce, g.slice, g.split, g.window, g.window, g.normalize, g.recurrent, g.batchSize}
	for n := 2 + g.IntN(6); n > 0 || len(g.nodes) == 0; n-- {
		x := g.last()
		if g.IntN(4) == 0 {
			x = choice(g, g.values...)
		}
		if len(x.shape) == 0 {
			x = g.values[0]
		}
		choice(g, steps...)(x)
	}
	for range g.IntN(3) { // so that more branches reach the output
		if a, b := g.last(), choice(g, g.values...); len(a.shape) > 0 && len(b.shape) > 0 && a.shape[0] == g.rows && b.shape[0] == g.rows {
			a = g.emit("Flatten", []int{g.rows, shapes.Size(a.shape[1:])}, []string{a.name})
			b = g.emit("Flatten", []int{g.rows, shapes.Size(b.shape[1:])}, []string{b.name})
			g.emit("Concat", []int{g.rows, a.shape[1] + b.shape[1]}, []string{a.name, b.name}, onnx.AttrInt("axis", 1))
		}
	}
	return g
}

func (g *generator) file(t testing.TB) []byte { return g.fileFor(t, g.batch, "") }

// String lists the graph for the message of a failed test.
func (g *generator) String() string {
	text := fmt.Sprintln(g.name, "with input", g.values[0].shape)
	for _, n := range g.nodes {
		text += fmt.Sprintln(n.GetOutput(), "=", n.GetOpType(), n.GetInput(), n.GetAttribute())
	}
	for _, c := range g.constants {
		text += fmt.Sprintln(c.Name, c.Shape, c.I64, c.F32[:min(len(c.F32), 4)])
	}
	return text
}

func (g *generator) last() value { return g.values[len(g.values)-1] }

// node appends an operator whose output is not offered to later steps.
func (g *generator) node(op string, in []string, attributes ...*pb.AttributeProto) string {
	name := fmt.Sprint("v", len(g.nodes))
	g.nodes = append(g.nodes, &pb.NodeProto{OpType: op, Name: name, Input: in, Output: []string{name}, Attribute: attributes})
	return name
}

func (g *generator) emit(op string, shape []int, in []string, attributes ...*pb.AttributeProto) value {
	g.values = append(g.values, value{g.node(op, in, attributes...), shape})
	return g.last()
}

// apply appends an operator that keeps the shape of x.
func (g *generator) apply(op string, x value, more ...string) value {
	return g.emit(op, x.shape, append([]string{x.name}, more...))
}

func (g *generator) add(t onnx.Tensor) string {
	t.Name = fmt.Sprint("c", len(g.constants), t.Name)
	g.constants = append(g.constants, t)
	return t.Name
}

func (g *generator) number(v float32) string { return g.add(number("", v)) }

func (g *generator) ints(v ...int) string {
	return g.add(list("", fill(len(v), func(i int) int64 { return int64(v[i]) })...))
}

// weight returns a random constant, often one that is already in use.
func (g *generator) weight(shape ...int) string {
	for _, t := range g.constants {
		if len(t.F32) > 1 && slices.Equal(t.Shape, shape) && g.IntN(2) == 0 {
			return t.Name
		}
	}
	values := fill(shapes.Size(shape), func(int) float32 { return choice[float32](g, -1, 1) * (0.1 + g.Float32()) })
	return g.add(onnx.Tensor{Name: choice(g, "", ".weight", ".bias"), Shape: shape, F32: values})
}

// axis returns an axis of x, rarely the first.
func (g *generator) axis(x value) int {
	if len(x.shape) == 1 || g.IntN(12) == 0 {
		return 0
	}
	return 1 + g.IntN(len(x.shape)-1)
}

func with(shape []int, axis, length int) []int {
	return slices.Replace(slices.Clone(shape), axis, axis+1, length)
}

func (g *generator) activation(x value) {
	switch op := choice(g, "Relu", "Tanh", "Sigmoid", "Softplus", "HardSwish", "Clip", "Clip", "LeakyRelu", "Elu", "HardSigmoid", "Softmax", "LogSoftmax"); op {
	case "Clip":
		g.apply(op, x, g.number(choice[float32](g, 0, -10, 1e-4, -500)), g.number(choice[float32](g, 6, 10, 20, 500)))
	case "LeakyRelu", "Elu", "HardSigmoid":
		g.emit(op, x.shape, []string{x.name}, onnx.AttrFloat("alpha", choice(g, 0.1, 0.2, 1.5)))
	case "Softmax", "LogSoftmax":
		g.emit(op, x.shape, []string{x.name}, onnx.AttrInt("axis", choice(g, -1, -1, g.axis(x))))
	default:
		g.apply(op, x)
	}
}

// pattern writes an activation as arithmetic, sometimes with a wrong constant, and sometimes
// followed by a Clip that only large inputs reach.
func (g *generator) pattern(x value) {
	c := func(v float32) string { return g.number(v * choice[float32](g, 1, 1, 1, 1, 1, 1, 1, 1.01)) }
	var y value
	switch g.IntN(4) {
	case 0:
		y = g.apply("Mul", g.apply("Sigmoid", x), x.name)
	case 1:
		y = g.apply("Mul", g.apply("Mul", g.apply("Add", g.apply("Erf", g.apply("Div", x, c(math.Sqrt2))), c(1)), x.name), c(0.5))
	case 2:
		y = g.apply("Div", g.apply("Mul", g.apply("Clip", g.apply("Add", x, c(3)), c(0), c(6)), x.name), c(6))
	default:
		y = g.apply("Log", g.apply("Add", g.apply("Exp", g.apply("Clip", x, c(-60), c(60))), c(1))) // Exp must not overflow
	}
	if g.IntN(2) == 0 {
		g.apply("Clip", y, g.number(-10), g.number(choice[float32](g, 10, 20)))
	}
}

// twoClasses ends the graph as scikit-learn ends a binary classifier, along any axis.
func (g *generator) twoClasses(x value) {
	p, axis := g.apply("Sigmoid", x), g.axis(x)
	q := g.emit("Sub", x.shape, []string{g.number(1), p.name})
	g.emit("Concat", with(x.shape, axis, 2*x.shape[axis]), []string{q.name, p.name}, onnx.AttrInt("axis", axis))
}

func (g *generator) arithmetic(x value) {
	shape := slices.Repeat([]int{1}, choice(g, 0, 0, 1, len(x.shape), len(x.shape)+g.IntN(2)))
	if axis := g.axis(x); x.shape[axis]%7 != 0 && g.IntN(3) > 0 {
		shape = with(slices.Repeat([]int{1}, len(x.shape)), axis, x.shape[axis])[g.IntN(axis+1):]
	}
	out := append(slices.Repeat([]int{1}, max(len(shape)-len(x.shape), 0)), x.shape...)
	op, in := choice(g, "Add", "Add", "Sub", "Mul", "Div"), []string{x.name, g.weight(shape...)}
	if g.IntN(5) == 0 {
		in[1] = g.node(choice(g, "Mul", "Add"), []string{in[1], g.number(3)})
	}
	if op != "Div" && g.IntN(3) == 0 {
		slices.Reverse(in)
	}
	g.emit(op, out, in)
}

func (g *generator) dense(x value) {
	last, units := len(x.shape)-1, choice(g, 1, 2, 4)
	n, out := x.shape[last], with(x.shape, last, units)
	switch {
	case n%7 == 0:
	case last == 1 && g.IntN(3) == 0:
		g.emit("Gemm", out, []string{x.name, g.weight(units, n), g.weight(units)}, onnx.AttrInt("transB", 1))
	default:
		y := g.emit("MatMul", out, []string{x.name, g.weight(n, units)})
		if g.IntN(2) == 0 {
			g.alias(y)
		}
		if g.IntN(3) > 0 {
			g.apply("Add", g.last(), g.weight(units))
		}
		if g.IntN(6) == 0 {
			g.twoClasses(g.last())
		}
	}
}

func (g *generator) merge(x value) {
	other := choice(g, slices.DeleteFunc(slices.Clone(g.values), func(v value) bool { return !slices.Equal(v.shape, x.shape) })...)
	if op := choice(g, "Add", "Mul", "Sum", "Concat"); op != "Concat" {
		g.apply(op, x, other.name)
		return
	}
	axis := g.axis(x)
	g.emit("Concat", with(x.shape, axis, 2*x.shape[axis]), []string{x.name, other.name}, onnx.AttrInt("axis", axis))
}

func (g *generator) alias(x value) {
	if g.IntN(2) == 0 {
		g.emit("Cast", x.shape, []string{x.name}, onnx.AttrInt("to", int(pb.TensorProto_FLOAT)))
		return
	}
	g.apply(choice(g, "Identity", "Dropout"), x)
}

func (g *generator) reshape(x value) {
	n := shapes.Size(x.shape) / g.rows
	record := choice(g, []int{n}, []int{n, 1}, []int{1, n})
	if n%2 == 0 {
		record = choice(g, record, []int{2, n / 2}, []int{n / 2, 1, 2})
	}
	switch {
	case shapes.Size(x.shape)%g.rows != 0:
	case g.IntN(6) == 0:
		g.emit("Reshape", []int{shapes.Size(x.shape)}, []string{x.name, g.ints(-1)})
	case g.IntN(2) == 0:
		rows := g.node("Gather", []string{g.node("Shape", []string{"x"}), g.ints(0)})
		g.emit("Reshape", append([]int{g.rows}, record...), []string{x.name, g.node("Concat", []string{rows, g.ints(record...)}, onnx.AttrInt("axis", 0))})
	default:
		g.emit("Reshape", append([]int{g.rows}, record...), []string{x.name, g.ints(append([]int{-1}, record...)...)})
	}
}

func (g *generator) transpose(x value) {
	perm := g.Perm(len(x.shape))
	if g.IntN(5) > 0 {
		perm = append([]int{0}, slices.DeleteFunc(perm, func(axis int) bool { return axis == 0 })...)
	}
	g.emit("Transpose", fill(len(perm), func(i int) int { return x.shape[perm[i]] }), []string{x.name}, onnx.AttrInts("perm", perm...))
}

func (g *generator) squeeze(x value) {
	switch axis := slices.Index(x.shape, 1); {
	case axis < 0 || g.IntN(3) == 0:
		axis = g.IntN(len(x.shape) + 1)
		g.emit("Unsqueeze", slices.Insert(slices.Clone(x.shape), axis, 1), []string{x.name, g.ints(axis)})
	case g.IntN(2) == 0:
		g.emit("Squeeze", slices.DeleteFunc(slices.Clone(x.shape), func(d int) bool { return d == 1 }), []string{x.name})
	default:
		g.emit("Squeeze", slices.Delete(slices.Clone(x.shape), axis, axis+1), []string{x.name, g.ints(axis)})
	}
}

func (g *generator) reduce(x value) {
	axes, keep := slices.Compact([]int{g.axis(x), g.axis(x)}), g.IntN(2)
	var out []int
	for axis, d := range x.shape {
		if !slices.Contains(axes, axis) {
			out = append(out, d)
		} else if keep == 1 {
			out = append(out, 1)
		}
	}
	if op := choice(g, "ReduceSum", "ReduceMean", "ReduceMax"); op != "ReduceSum" {
		g.emit(op, out, []string{x.name}, onnx.AttrInts("axes", axes...), onnx.AttrInt("keepdims", keep))
		return
	}
	g.emit("ReduceSum", out, []string{x.name, g.ints(axes...)}, onnx.AttrInt("keepdims", keep))
}

func (g *generator) slice(x value) {
	axis := g.axis(x)
	n := x.shape[axis]
	from, step := g.IntN(n), choice(g, 1, 1, 1, 2)
	to := from + 1 + g.IntN(n-from)
	switch g.IntN(4) {
	case 0:
		index := g.add(onnx.Tensor{Shape: []int{}, I64: []int64{int64(choice(g, from, -1))}})
		g.emit("Gather", slices.Delete(slices.Clone(x.shape), axis, axis+1), []string{x.name, index}, onnx.AttrInt("axis", axis))
	case 1:
		pads := with(make([]int, 2*len(x.shape)), axis+g.IntN(2)*len(x.shape), 1)
		g.emit("Pad", with(x.shape, axis, n+1), []string{x.name, g.ints(pads...)})
	default:
		g.emit("Slice", with(x.shape, axis, (to-from+step-1)/step), []string{x.name, g.ints(from), g.ints(to), g.ints(axis), g.ints(step)})
	}
}

func (g *generator) split(x value) {
	axis := g.axis(x)
	if n := x.shape[axis]; n > 1 {
		first := g.emit("Split", with(x.shape, axis, n-1), []string{x.name, g.ints(n-1, 1)}, onnx.AttrInt("axis", axis))
		g.nodes[len(g.nodes)-1].Output = []string{first.name, first.name + "b"}
		g.values = append(g.values, value{first.name + "b", with(x.shape, axis, 1)})
		g.activation(choice(g, first, g.last()))
	}
}

func (g *generator) window(x value) {
	axes := len(x.shape) - 2
	if axes < 1 || axes > 2 || x.shape[1]%7 == 0 {
		return
	}
	op, out := choice(g, "Conv", "Conv", "MaxPool", "AveragePool"), slices.Clone(x.shape)
	kernel, strides, pads := make([]int, axes), make([]int, axes), make([]int, 2*axes)
	ceil := flag(op != "Conv" && g.IntN(3) == 0)
	for i := range axes {
		kernel[i], strides[i] = 1+g.IntN(min(3, out[i+2])), 1+g.IntN(2)
		pads[i], pads[axes+i] = g.IntN(kernel[i]/2+1), g.IntN(kernel[i]/2+1)
		n := (out[i+2]+pads[i]+pads[axes+i]-kernel[i]+ceil*(strides[i]-1))/strides[i] + 1
		out[i+2] = n - ceil*flag((n-1)*strides[i] >= out[i+2]+pads[i]) // no window starts in the padding
	}
	in, attributes := []string{x.name}, []*pb.AttributeProto{onnx.AttrInts("kernel_shape", kernel...), onnx.AttrInts("strides", strides...), onnx.AttrInts("pads", pads...)}
	if ceil == 1 {
		attributes = append(attributes, onnx.AttrInt("ceil_mode", 1))
	}
	switch op {
	case "Conv":
		out[1] = 2
		in = append(in, g.weight(append([]int{2, x.shape[1]}, kernel...)...))
	case "AveragePool":
		attributes = append(attributes, onnx.AttrInt("count_include_pad", g.IntN(2)))
	}
	g.emit(op, out, in, attributes...)
}

func (g *generator) normalize(x value) {
	switch n := x.shape[len(x.shape)-1]; {
	case len(x.shape) < 2 || n%7 == 0 || x.shape[1]%7 == 0:
	case g.IntN(2) == 0 || n < 3: // the variance of fewer numbers is ill-conditioned
		c := x.shape[1]
		mean := g.weight(c)
		g.apply("BatchNormalization", x, g.weight(c), g.weight(c), mean, g.node("Mul", []string{mean, mean}))
	case g.IntN(2) == 0:
		g.emit("LayerNormalization", x.shape, []string{x.name, g.weight(n), g.weight(n)}, onnx.AttrFloat("epsilon", 0.1))
	default:
		mean := func(v value) string { return g.node("ReduceMean", []string{v.name}, onnx.AttrInts("axes", -1)) }
		d := g.apply("Sub", x, mean(x))
		deviation := g.node("Sqrt", []string{g.node("Add", []string{mean(g.apply("Pow", d, g.number(2))), g.number(0.1)})})
		g.apply("Add", g.apply("Mul", g.apply("Div", d, deviation), g.weight(n)), g.weight(n))
	}
}

func (g *generator) recurrent(x value) {
	if len(x.shape) != 3 || x.shape[2]%7 == 0 {
		return
	}
	const units = 2
	c, n, steps := exporter.Cells()[choice(g, "rnn", "gru", "lstm")], x.shape[0], x.shape[1]
	rows := len(c.GateOrder) * units
	t := g.emit("Transpose", []int{steps, n, x.shape[2]}, []string{x.name}, onnx.AttrInts("perm", 1, 0, 2))
	y := g.node(c.Op, []string{t.name, g.weight(1, rows, x.shape[2]), g.weight(1, rows, units)}, append(c.Attributes, onnx.AttrInt("hidden_size", units))...)
	states := g.emit("Squeeze", []int{steps, n, units}, []string{y, g.ints(1)})
	all := g.emit("Transpose", []int{n, steps, units}, []string{states.name}, onnx.AttrInts("perm", 1, 0, 2))
	choice(g, g.split, g.slice, g.alias)(all)
}

// batchSize divides by the length of an axis, which may be the batch axis.
func (g *generator) batchSize(x value) {
	length := g.node("Gather", []string{g.node("Shape", []string{x.name}), g.ints(g.IntN(len(x.shape)))})
	g.apply("Div", choice(g, x, g.values[0]), g.node("Cast", []string{length}, onnx.AttrInt("to", int(pb.TensorProto_FLOAT))))
}
