package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Program is a compiled graph. It never changes, so goroutines may share it.
type Program struct {
	// Steps are the operations in execution order. The last step computes the output, and Shape is the output's shape.
	Steps []Step
	Shape []int

	places []place // places holds the location of each step's value and gradient in the scratch memory.
	// These fields describe the layout of the scratch memory, Frame.Work, in elements per record. The intermediate
	// values and their gradients come first. temp is the offset of the operations' scratch space. sum is the offset of
	// a buffer for accumulating the gradient of a value that has several consumers. work is the total size.
	temp, sum, work int
}

// place holds the size of a step's value, and the offsets of the value and its gradient in the scratch memory,
// Frame.Work.
type place struct {
	size, value, gradient int
	read                  bool // read is true if the backward pass needs the value.
}

// chunkElements is the size of a program's scratch memory, chosen to fit in an L2 cache. The scratch memory is larger
// only if a single record needs more.
const chunkElements = 1 << 15

// Compile returns a program whose output is this value. The graph must not be used afterwards.
func (a Value) Compile() *Program {
	// The output must be computed by the last step, so copy it if it is an earlier value, an input or a parameter.
	if s := a.g.steps[a.Step]; a.Step < len(a.g.steps)-1 || s.Op == OpInput || s.Op == OpParameter {
		a = a.identity()
	}
	p := &Program{Steps: a.g.steps, Shape: a.Shape, places: make([]place, len(a.g.steps))}
	temp, sum, used := 0, 0, make([]bool, len(p.Steps))
	// Go through the steps in reverse, because a value that the backward pass recomputes also needs its own inputs.
	for i, s := range slices.Backward(p.Steps) {
		at, isLast := &p.places[i], i == a.Step
		at.size = shapes.Size(s.Shape)
		temp = max(temp, s.temp)
		// The inputs and the output live in the caller's tensors, so they need no scratch memory.
		if !isLast && s.Op != OpInput {
			at.value, at.gradient, p.work = p.work, p.work+at.size, p.work+2*at.size
		}
		at.read = at.read || s.readsY
		for j, v := range s.In {
			p.places[v.Step].read = p.places[v.Step].read || s.readsX || s.readsFixed && j < s.fixed || at.read && !isLast
			// A value with several consumers needs a buffer in which to accumulate its gradient.
			if used[v.Step] {
				sum = max(sum, v.Size())
			}
			used[v.Step] = true
		}
	}
	p.temp, p.sum, p.work = p.work, p.work+temp, p.work+temp+sum
	return p
}

// Work returns the number of elements that the caller must allocate for Frame.Work. It is 0 for a single operation that
// needs no scratch memory.
func (p *Program) Work() int {
	if p.work == 0 {
		return 0
	}
	return max(chunkElements/p.work, 1) * p.work
}

// ReadsInput reports whether Backward reads input i.
func (p *Program) ReadsInput(i int) bool { return p.places[p.input(i)].read }

// ReadsOutput reports whether Backward reads the output.
func (p *Program) ReadsOutput() bool { return p.places[len(p.places)-1].read }

func (p *Program) input(i int) int {
	return slices.IndexFunc(p.Steps, func(s Step) bool { return s.Op == OpInput && s.Ints[0] == i })
}

// Differentiable reports whether a gradient flows from the output to input i.
func (p *Program) Differentiable(i int) bool {
	flows := make([]bool, len(p.Steps))
	flows[p.input(i)] = true
	for k, s := range p.Steps {
		for _, v := range s.In[s.fixed:] {
			flows[k] = flows[k] || s.backward != nil && flows[v.Step]
		}
	}
	return flows[len(flows)-1]
}

// MACs returns the number of multiply-adds per record in matrix products.
func (p *Program) MACs() (n int) {
	for _, s := range p.Steps {
		n += s.macs
	}
	return n
}

// Frame holds the inputs, outputs and scratch memory with which a program runs on a batch of Rows records. After the
// first run, further runs with the same frame do not allocate.
type Frame struct {
	Engine *tensor.Engine
	Rows   int
	// Last is true if every value is stored channels-last, that is, with axis 0 innermost. It requires
	// Program.AnyLayout.
	Last bool
	// X holds the inputs, and Y is the output. Backward needs only the ones that Program.ReadsInput and
	// Program.ReadsOutput report.
	X [][]float32
	Y []float32
	// DY is the gradient with respect to the output, and is not modified. DX holds the gradients with respect to the
	// inputs. Backward overwrites them, and skips the entries that are nil.
	DY []float32
	DX [][]float32
	// W holds the parameters. Backward overwrites DW with the parameters' gradients, separately for each record.
	W, DW [][]float32
	Work  []float32

	p      *Program
	first  int // first is the index of the first record in the current chunk.
	call   call
	states []state // states records, for each step, whether its gradient is needed and whether it has been written.
}

// state tracks whether a step's gradient is needed, and whether the backward pass has already written it for the
// current chunk of records.
type state uint8

const (
	unwanted state = iota
	wanted
	written
)

// Forward computes f.Y.
func (p *Program) Forward(f *Frame) {
	for f.start(p); f.next(); {
		for i := range p.Steps {
			f.forward(i)
		}
	}
}

// Backward computes f.DX and f.DW by reverse-mode differentiation.
func (p *Program) Backward(f *Frame) {
	last := len(p.Steps) - 1
	for f.start(p); f.next(); {
		f.states = f.states[:0]
		// Find the gradients that are needed, and recompute the intermediate values that their derivatives read.
		for i := range p.Steps {
			f.states = append(f.states, f.wants(i))
			if p.places[i].read && i < last {
				f.forward(i)
			}
		}
		// The caller has supplied the gradient of the output.
		if f.states[last] == wanted {
			f.states[last] = written
		}
		for i := last; i >= 0; i-- {
			f.backward(i)
		}
	}
}

// Reset removes all operands from the frame. It keeps the capacity of the operand slices for reuse.
func (f *Frame) Reset(eng *tensor.Engine, work []float32) {
	f.Engine, f.Work, f.Last, f.X, f.DX, f.W, f.DW = eng, work, false, f.X[:0], f.DX[:0], f.W[:0], f.DW[:0]
}

func (f *Frame) start(p *Program) {
	f.p, f.first, f.call.rows, f.call.Engine, f.call.w, f.call.last = p, 0, 0, f.Engine, f.W, f.Last
}

// next advances to the next chunk of records, and reports whether there is one.
func (f *Frame) next() bool {
	f.first += f.call.rows
	f.call.rows = f.Rows - f.first
	if f.p.work > 0 {
		f.call.rows = min(f.call.rows, f.p.Work()/f.p.work)
	}
	return f.call.rows > 0
}

// chunkRows returns the rows of a batch tensor that belong to the current chunk. Each row has the size of step i's
// value. A nil tensor gives nil.
func (f *Frame) chunkRows(all []float32, i int) []float32 {
	if all == nil {
		return nil
	}
	n := f.p.places[i].size
	return all[f.first*n:][:f.call.rows*n]
}

func (f *Frame) buffer(offset, size int) []float32 {
	return f.Work[offset*f.call.rows:][:size*f.call.rows]
}

func (f *Frame) value(i int) []float32 {
	switch s := &f.p.Steps[i]; {
	case s.Op == OpInput:
		return f.chunkRows(f.X[s.Ints[0]], i)
	case i == len(f.p.Steps)-1:
		return f.chunkRows(f.Y, i)
	}
	return f.buffer(f.p.places[i].value, f.p.places[i].size)
}

func (f *Frame) gradient(i int) []float32 {
	switch s := &f.p.Steps[i]; {
	case s.Op == OpInput:
		return f.chunkRows(f.DX[s.Ints[0]], i)
	case s.Op == OpParameter:
		return f.chunkRows(f.DW[s.Ints[0]], i)
	case i == len(f.p.Steps)-1:
		return f.chunkRows(f.DY, i)
	}
	return f.buffer(f.p.places[i].gradient, f.p.places[i].size)
}

// bind returns the operands of step i for the current chunk of records.
func (f *Frame) bind(i int) *call {
	s, c := &f.p.Steps[i], &f.call
	c.x, c.y, c.temp = c.x[:0], f.value(i), f.buffer(f.p.temp, s.temp)
	for _, v := range s.In {
		c.x = append(c.x, f.value(v.Step))
	}
	return c
}

func (f *Frame) forward(i int) {
	if s := &f.p.Steps[i]; s.Op != OpInput {
		s.forward(f.bind(i))
	}
}

// wants decides whether the gradient of step i is needed. The states of the step's inputs must already be set.
func (f *Frame) wants(i int) state {
	s := &f.p.Steps[i]
	if (s.Op == OpInput || s.Op == OpParameter) && f.gradient(i) != nil {
		return wanted
	}
	for _, v := range s.In[s.fixed:] {
		if s.backward != nil && f.states[v.Step] == wanted {
			return wanted
		}
	}
	return unwanted
}

// backward propagates the gradient of step i to the step's inputs.
func (f *Frame) backward(i int) {
	s := &f.p.Steps[i]
	// The output does not depend on this input or parameter, so its gradient is zero.
	if s.In == nil && f.states[i] == wanted {
		clear(f.gradient(i))
	}
	if s.In == nil || f.states[i] != written {
		return
	}
	c := f.bind(i)
	c.dy = f.gradient(i)
	// The first consumer of a value writes that value's gradient directly, and later consumers add to it.
	for j := s.fixed; j < len(s.In); j++ {
		switch in := s.In[j].Step; f.states[in] {
		case wanted:
			s.backward(c, j, f.gradient(in))
			f.states[in] = written
		case written:
			dx, more := f.gradient(in), f.buffer(f.p.sum, f.p.places[in].size)
			s.backward(c, j, more)
			c.Add(dx, dx, more)
		}
	}
}
