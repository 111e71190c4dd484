package exporter

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/autodiff"
	"github.com/lockstep-ml/lockstep/internal/format/onnx"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// programOf returns the autodiff program of a layer that is composed of primitive operations. It returns nil for any
// other layer.
func programOf(l nn.Layer) *autodiff.Program {
	if c, ok := l.(interface{ Program() *autodiff.Program }); ok {
		return c.Program()
	}
	return nil
}

// composition exports a layer that is composed of autodiff primitives, by translating each primitive to ONNX operators.
type composition struct {
	*layer
	// lead is the number of axes that precede the axes of the autodiff program's values. It is 1 for the batch axis, or
	// 2 if there is also a variable-length sequence axis.
	lead    int
	written []operand // written holds the ONNX value for each step that has been translated.
	at      int       // at is the index of the step that is being translated.
}

// operand is the ONNX value that holds the result of one autodiff step.
type operand struct {
	name   string
	shape  []int
	shared bool // shared is true if the value is the same for all records, and so has no batch axes.
}

func (l *layer) compose() {
	c := &composition{layer: l, lead: 1 + flag(l.sequence != nil)}
	for i, s := range l.program.Steps {
		c.at = i
		c.written = append(c.written, c.write(s))
	}
	// If the output does not depend on the input, broadcast it to the batch size.
	if y := c.read(autodiff.Value{Step: c.at, Shape: l.program.Shape}, "result", true); y.shared {
		batch := c.step("Shape", "batch", l.in[:1], onnx.AttrInt("end", c.lead))
		ones := c.ints("ones", slices.Repeat([]int{1}, len(l.program.Shape))...)
		c.step("Expand", "expanded", []string{y.name, c.step("Concat", "wide", []string{batch, ones}, onnx.AttrInt("axis", 0))})
	}
	// Rename the result of the last operator, so that it becomes the layer's output.
	last := l.g.nodes[len(l.g.nodes)-1]
	last.Name, last.Output[0] = l.inner("y"), l.out
}

// local prefixes a name with the current step's index, to make it unique within the layer.
func (c *composition) local(name string) string { return fmt.Sprint(c.at, " ", name) }

// read returns the ONNX value for an operand of a step. It inserts a Reshape if the step uses the operand with another
// shape than it was computed with.
func (c *composition) read(v autodiff.Value, name string, broadcasts bool) operand {
	x := c.written[v.Step]
	shape := slices.Concat(make([]int, c.lead), v.Shape) // In ONNX's Reshape, a 0 keeps the length of the input's axis.
	if x.shared {
		shape = v.Shape
	}
	// Reshape the value unless its shape already fits. If the operator broadcasts, a value without batch axes also fits
	// when it lacks leading axes of length 1, because broadcasting adds them.
	if more := len(v.Shape) - len(x.shape); more < 0 || more > 0 && !(x.shared && broadcasts) || !slices.Equal(v.Shape[more:], x.shape) {
		x.name, x.shape = c.step("Reshape", c.local(name), []string{x.name, c.ints(c.local(name+" shape"), shape...)}), v.Shape
	}
	return x
}

func (c *composition) write(s autodiff.Step) operand {
	y := operand{shape: s.Shape, shared: s.Op != autodiff.OpInput}
	var in []string
	for j, v := range s.In {
		x := c.read(v, fmt.Sprint("input ", j), !slices.Contains([]string{"Slice", "Pad", "Concat", "Transpose", "MatMul"}, s.Op))
		in, y.shared = append(in, x.name), y.shared && x.shared
	}
	switch s.Op {
	case autodiff.OpInput:
		y.name = c.in[s.Ints[0]]
	case autodiff.OpParameter:
		y.name = c.weight(c.params[s.Ints[0]].Name)
	case autodiff.OpConstant:
		y.name = c.numbers(c.local("constant"), append([]int{}, s.Shape...), s.Numbers)
	case autodiff.OpGather:
		y.name = c.gather(in[1], in[0], s.In[1].Shape[1])
	case autodiff.OpBroadcast: // ONNX operators broadcast implicitly, so this step needs no operator.
		y.name = in[0]
	default:
		y.name = c.operator(s, in, c.lead*flag(!y.shared))
	}
	return y
}

// gather writes operators that select elements from the last axis of x, which has length n. An invalid index must
// select 0, but would make ONNX's GatherElements fail. The indices are therefore clamped first, and the results of
// invalid indices are replaced afterwards.
func (c *composition) gather(x, index string, n int) string {
	zero := c.number(c.local("zero"), 0)
	within := c.step("Clip", c.local("within"), []string{c.step("Floor", c.local("whole"), []string{index}), zero, c.number(c.local("highest"), float32(n-1))})
	ids := c.step("Cast", c.local("ids"), []string{within}, onnx.AttrInt("to", int(pb.TensorProto_INT64)))
	picked := c.step("GatherElements", c.local("picked"), []string{x, ids}, onnx.AttrInt("axis", -1))
	return c.step("Where", c.local("gathered"), []string{c.step("Equal", c.local("valid"), []string{within, index}), picked, zero})
}

// operator writes the ONNX operator for one autodiff step, and returns the name of its output. lead is the number of
// batch axes that its inputs have.
func (c *composition) operator(s autodiff.Step, in []string, lead int) string {
	var attributes []*pb.AttributeProto
	list := func(name string, values ...int) { in = append(in, c.ints(c.local(name), values...)) }
	cast := func(x string, to pb.TensorProto_DataType) string {
		return c.step("Cast", c.local("cast"), []string{x}, onnx.AttrInt("to", int(to)))
	}
	switch rank := len(s.Shape); s.Op {
	case autodiff.OpStopGradient:
		s.Op = "Identity"
	case "Greater", "Equal":
		return cast(c.step(s.Op, c.local(s.Op), in), pb.TensorProto_FLOAT)
	case "Where":
		in[0] = cast(in[0], pb.TensorProto_BOOL)
	case "Expand":
		list("shape", s.Shape...)
	case "Softmax":
		attributes = append(attributes, onnx.AttrInt("axis", -1))
	case "Concat":
		attributes = append(attributes, onnx.AttrInt("axis", lead+s.Ints[0]))
	case "ReduceSum":
		list("axes", s.Ints[0]-rank)
		attributes = append(attributes, onnx.AttrInt("keepdims", 1))
	case "ReduceMax", "ReduceLogSumExp":
		attributes = append(attributes, onnx.AttrInts("axes", -1), onnx.AttrInt("keepdims", 1))
	// Write Slice's optional "steps" input too. The importer uses that input to distinguish a slice layer from a
	// gaussian_sample layer.
	case "Slice":
		list("from", s.Ints[1])
		list("to", s.Ints[2])
		list("axes", lead+s.Ints[0])
		list("step", 1)
	case "Pad": // ONNX lists the padding before every axis first, and then the padding after every axis.
		pads := make([]int, 2*(lead+rank))
		pads[lead+s.Ints[0]], pads[2*lead+rank+s.Ints[0]] = s.Ints[1], s.Ints[2]
		list("pads", pads...)
	case "Transpose":
		order := []int{0, 1}[:lead]
		for _, axis := range s.Ints {
			order = append(order, lead+axis)
		}
		attributes = append(attributes, onnx.AttrInts("perm", order...))
	}
	for j, v := range s.Numbers {
		in = append(in, c.number(c.local(fmt.Sprint("number ", j)), v))
	}
	return c.step(s.Op, c.local(s.Op), in, attributes...)
}
