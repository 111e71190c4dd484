// Package autodiff builds functions of one record from primitive operations, and computes them and
// their gradients for a batch. Layers and losses that need no kernel of their own are such
// functions, and are written forward only:
//
//	g := autodiff.NewGraph()
//	x := g.Input(3, 8)
//	program := x.Sub(x.LogSumExp(1)).Compile() // log_softmax
//
// Each primitive is a method of [Value] that states its shape, its forward computation and its
// derivative together: see elementwise.go, functions.go, reduce.go, move.go and gather.go. Shapes are
// those of one record. The caller checks them first; the methods do not.
//
// A [Program] computes a few records at a time, so that its intermediate values stay in the cache
// and its memory does not grow with the batch. Its backward pass recomputes those that derivatives
// read. No record affects another, and the order of summation depends on shapes alone, so results
// are bit-identical for any batch, thread count and instruction set.
package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Graph collects operations in the order of computation.
type Graph struct {
	steps              []Step
	inputs, parameters int
}

// NewGraph returns an empty graph.
func NewGraph() *Graph { return &Graph{} }

// Value is the result of a step. Its shape may differ from that of the step: see Reshape.
type Value struct {
	g     *Graph
	Step  int
	Shape []int
}

// Step is one operation. Its exported fields describe it to converters.
type Step struct {
	// Op is the name of the ONNX operator with the same effect, or one of the constants below.
	Op    string
	In    []Value
	Shape []int
	// Ints and Numbers are the settings that the operation's comment lists.
	Ints    []int
	Numbers []float32

	rule
}

// These operations have no ONNX operator of their name.
const (
	OpInput        = "Input"      // Ints: the index in Frame.X
	OpParameter    = "Parameter"  // Ints: the index in Frame.W
	OpConstant     = "Constant"   // Numbers: the elements
	OpBroadcast    = "Broadcast"  // repeats an operand of an elementwise operation
	OpActivation   = "Activation" // Ints: the tensor.Act. Numbers: the slope
	OpGather       = "Pick"       // reads an index (rows, m), then the elements (rows, n)
	OpStopGradient = "StopGradient"
)

// rule computes an operation and its derivative.
type rule struct {
	forward func(c *call)
	// backward sets dx to the gradient with respect to input i. It is nil if there is none.
	backward func(c *call, i int, dx []float32)
	// These say whether backward reads all inputs, only the fixed ones, and the output.
	readsX, readsFixed, readsY bool
	fixed                      int // the number of leading inputs without a gradient
	temp                       int // elements per record of call.temp
	macs                       int // multiply-adds per record in matrix products
}

// call holds the operands of a rule for some records.
type call struct {
	*tensor.Engine
	rows        int
	last        bool // see Frame.Last
	x           [][]float32
	y, dy, temp []float32
	w           [][]float32 // the parameters
	// The arguments of ColSumLanes, which would be allocated if they were local.
	sum  tensor.Grad
	lane [2]int
}

func (g *Graph) add(s Step) Value {
	g.steps = append(g.steps, s)
	return Value{g, len(g.steps) - 1, s.Shape}
}

// Input declares the next input.
func (g *Graph) Input(shape ...int) Value {
	g.inputs++
	return g.add(Step{Op: OpInput, Shape: shape, Ints: []int{g.inputs - 1}})
}

// Parameter declares the next parameter, which is the same for all records.
func (a Value) Parameter(shape ...int) Value {
	j := a.g.parameters
	a.g.parameters++
	return a.g.add(Step{Op: OpParameter, Shape: shape, Ints: []int{j}, rule: rule{forward: func(c *call) { tile(c.y, c.w[j]) }}})
}

// Const returns a constant in the graph of a: a vector, or a single number without axes.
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

// Reshape gives the elements another shape, at no cost.
func (a Value) Reshape(shape ...int) Value { return Value{a.g, a.Step, shape} }

// Size returns the number of elements.
func (a Value) Size() int { return shapes.Size(a.Shape) }

// with returns a copy of a shape in which an axis has length n.
func with(shape []int, axis, n int) []int {
	shape = slices.Clone(shape)
	shape[axis] = n
	return shape
}

// Apply adds the steps of a program without parameters to the graph of its inputs, and returns its output.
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
