// Package autodiff implements reverse-mode automatic differentiation. A caller builds a function of one record (one
// example of a batch) from primitive operations, and the package computes that function and its gradients for a whole
// batch. Layers and losses that need no fused kernel are built in this way, so only their forward pass has to be
// written:
//
//	g := autodiff.NewGraph()
//	x := g.Input(3, 8)
//	program := x.Sub(x.LogSumExp(1)).Compile() // log_softmax
//
// Each primitive is a method of [Value] that defines its output shape, its forward computation and its derivative
// together: see elementwise.go, functions.go, reduce.go, move.go and gather.go. Shapes do not include the batch axis.
// The methods do not validate shapes, so the caller must check them first.
//
// Each primitive adds a [Step] to the graph. The ONNX exporter translates these steps, so a composed layer needs no
// export code either. Job files can refer to the primitives by name, which makes a user's own layer or loss plain data
// in the job.
//
// A [Program] computes a chunk of a few records at a time, so that its intermediate values stay in the cache and its
// memory does not grow with the batch. The backward pass recomputes the intermediate values that the derivatives need.
// No record affects another, and the order of summation depends only on shapes. Results are therefore bit-identical for
// any batch, thread count and instruction set.
package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Graph records operations in the order in which they will be computed.
type Graph struct {
	steps              []Step
	inputs, parameters int
}

// NewGraph returns an empty graph.
func NewGraph() *Graph { return &Graph{} }

// Value refers to the result of one step of a graph. Its shape can differ from the step's shape, because Reshape
// changes the shape without adding a step.
type Value struct {
	g     *Graph
	Step  int
	Shape []int
}

// Step is one operation in a graph. Its exported fields describe the operation to converters such as the ONNX exporter.
type Step struct {
	// Op is the name of the equivalent ONNX operator, or one of this package's Op constants.
	Op    string
	In    []Value
	Shape []int
	// Ints and Numbers are the operation's attributes, such as an axis or an exponent. The doc comment of each
	// operation lists its attributes.
	Ints    []int
	Numbers []float32

	rule
}

// These are the values of Step.Op for operations that have no ONNX operator of the same name.
const (
	OpInput     = "Input"     // OpInput is an input of the program. Step.Ints holds its index in Frame.X.
	OpParameter = "Parameter" // OpParameter is a trainable parameter. Step.Ints holds its index in Frame.W.
	OpConstant  = "Constant"  // OpConstant is a constant. Step.Numbers holds its elements.
	OpBroadcast = "Broadcast" // OpBroadcast broadcasts an operand of an elementwise operation to the shape of the result.
	// OpActivation applies an activation function. Step.Ints holds the tensor.Act, and Step.Numbers holds the slope.
	OpActivation = "Activation"
	// OpGather selects m of the n elements in each row. Its inputs are the indices, of shape (rows, m), and the
	// elements, of shape (rows, n).
	OpGather       = "Pick"
	OpStopGradient = "StopGradient"
)

// rule holds the forward and backward functions of an operation, and the resources that they need.
type rule struct {
	forward func(c *call)
	// backward sets dx to the gradient with respect to input i. It is nil if the operation has no gradient.
	backward func(c *call, i int, dx []float32)
	// These flags declare which values the backward function reads: all inputs (readsX), only the inputs that have no
	// gradient (readsFixed), or the output (readsY).
	readsX, readsFixed, readsY bool
	fixed                      int // fixed is the number of leading inputs that have no gradient, such as indices or a condition.
	temp                       int // temp is the number of scratch elements that the operation needs per record.
	macs                       int // macs is the number of multiply-adds per record that the operation spends in matrix products.
}

// call holds the operands that an operation's forward or backward function receives for one chunk of records.
type call struct {
	*tensor.Engine
	rows        int
	last        bool // last is true if the values are stored channels-last.
	x           [][]float32
	y, dy, temp []float32
	w           [][]float32 // w holds the program's parameters.
	// sum and lane are arguments for Engine.ColSumLanes, the kernel that sums the columns of a matrix. They are fields
	// because local variables would escape to the heap on every call.
	sum  tensor.Grad
	lane [2]int
}

func (g *Graph) add(s Step) Value {
	g.steps = append(g.steps, s)
	return Value{g, len(g.steps) - 1, s.Shape}
}

// Input declares the next input of the graph.
func (g *Graph) Input(shape ...int) Value {
	g.inputs++
	return g.add(Step{Op: OpInput, Shape: shape, Ints: []int{g.inputs - 1}})
}

// Parameter declares the next trainable parameter in the receiver's graph. All records share the parameter.
func (a Value) Parameter(shape ...int) Value {
	j := a.g.parameters
	a.g.parameters++
	return a.g.add(Step{Op: OpParameter, Shape: shape, Ints: []int{j}, rule: rule{forward: func(c *call) { tile(c.y, c.w[j]) }}})
}

// Const adds a constant to the receiver's graph. One number gives a scalar, and several numbers give a vector.
func (a Value) Const(numbers ...float64) Value {
	elements := make([]float32, len(numbers))
	for i, v := range numbers {
		elements[i] = float32(v)
	}
	shape := []int{len(elements)}
	if len(elements) == 1 {
		shape = nil
	}
	return a.g.add(Step{Op: OpConstant, Shape: shape, Numbers: elements, rule: rule{forward: func(c *call) { tile(c.y, elements) }}})
}

// tile fills y with copies of x.
func tile(y, x []float32) {
	for n := copy(y, x); n < len(y); {
		n += copy(y[n:], y[:n])
	}
}

// Reshape returns the same elements with another shape. It adds no step and copies nothing.
func (a Value) Reshape(shape ...int) Value { return Value{a.g, a.Step, shape} }

// Size returns the number of elements.
func (a Value) Size() int { return shapes.Size(a.Shape) }

// withAxisLength returns a copy of the shape in which the given axis has length n.
func withAxisLength(shape []int, axis, n int) []int {
	shape = slices.Clone(shape)
	shape[axis] = n
	return shape
}

// Apply inlines the program into the graph that the given inputs belong to, and returns the program's output. The
// program must have no parameters.
func (p *Program) Apply(inputs ...Value) Value {
	g, values := inputs[0].g, make([]Value, len(p.Steps))
	for i, s := range p.Steps {
		if s.Op == OpInput {
			values[i] = inputs[s.Ints[0]]
			continue
		}
		s.In = slices.Clone(s.In)
		for j, v := range s.In {
			s.In[j] = values[v.Step].Reshape(v.Shape...)
		}
		values[i] = g.add(s)
	}
	return values[len(values)-1].Reshape(p.Shape...)
}
