package autodiff

import (
	"slices"

	"github.com/lockstep-ml/lockstep/internal/numerics/shapes"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Program is a compiled graph. It never changes, so goroutines may share it.
type Program struct {
	// Steps are in the order of computation. The last one computes the output, which has Shape.
	Steps []Step
	Shape []int

	places []place // per step
	// Frame.Work holds intermediate values, their gradients, call.temp and a buffer for gradients
	// that are added to others. All sizes and offsets are per record.
	temp, sum, work int
}

// place locates the value of a step and its gradient in Frame.Work.
type place struct {
	size, value, gradient int
	read                  bool // the backward pass reads the value
}

// chunkElements is the size of Frame.Work, unless one record needs more. It fits an L2 cache.
const chunkElements = 1 << 15

// Compile returns the program that computes a. The graph must not be used afterwards.
func (a Value) Compile() *Program {
	if s := a.g.steps[a.Step]; a.Step < len(a.g.steps)-1 || s.Op == OpInput || s.Op == OpParameter {
		a = a.identity()
	}
	p := &Program{Steps: a.g.steps, Shape: a.Shape, places: make([]place, len(a.g.steps))}
	temp, sum, used := 0, 0, make([]bool, len(p.Steps))
	for i, s := range slices.Backward(p.Steps) {
		at, isLast := &p.places[i], i == a.Step
		if at.size, temp = shapes.Size(s.Shape), max(temp, s.temp); !isLast && s.Op != OpInput {
			at.value, at.gradient, p.work = p.work, p.work+at.size, p.work+2*at.size
		}
		at.read = at.read || s.readsY
		for j, v := range s.In {
			p.places[v.Step].read = p.places[v.Step].read || s.readsX || s.readsFixed && j < s.fixed || at.read && !isLast
			if used[v.Step] {
				sum = max(sum, v.Size())
			}
			used[v.Step] = true
		}
	}
	p.temp, p.sum, p.work = p.work, p.work+temp, p.work+temp+sum
	return p
}

// Work returns the size of Frame.Work. It is 0 for a single operation that needs no buffer.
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

// Frame holds the operands of a program for Rows records. Once it has run a program, it runs it
// again without allocating.
type Frame struct {
	Engine *tensor.Engine
	Rows   int
	// Last means that axis 0 of every value is stored last: see Program.AnyLayout.
	Last bool
	// X are the inputs and Y is the output. Backward needs only those that it reads.
	X [][]float32
	Y []float32
	// DY is the gradient with respect to Y; it is not changed. Backward overwrites DX, the gradients
	// with respect to the inputs, except those that are nil.
	DY []float32
	DX [][]float32
	// W are the parameters. Backward overwrites DW with their gradients for each record.
	W, DW [][]float32
	Work  []float32

	p      *Program
	first  int // the first record of the chunk
	call   call
	states []state // per step
}

// state tracks the gradient of a step through the backward pass of a chunk.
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
		for i := range p.Steps {
			if f.states = append(f.states, f.wants(i)); p.places[i].read && i < last {
				f.forward(i)
			}
		}
		if f.states[last] == wanted {
			f.states[last] = written
		}
		for i := last; i >= 0; i-- {
			f.backward(i)
		}
	}
}

// Reset removes all operands, and keeps the memory of their lists.
func (f *Frame) Reset(eng *tensor.Engine, work []float32) {
	f.Engine, f.Work, f.Last, f.X, f.DX, f.W, f.DW = eng, work, false, f.X[:0], f.DX[:0], f.W[:0], f.DW[:0]
}

func (f *Frame) start(p *Program) {
	f.p, f.first, f.call.rows, f.call.Engine, f.call.w, f.call.last = p, 0, 0, f.Engine, f.W, f.Last
}

// next moves on to the next chunk of records, if there is one.
func (f *Frame) next() bool {
	f.first += f.call.rows
	if f.call.rows = f.Rows - f.first; f.p.work > 0 {
		f.call.rows = min(f.call.rows, f.p.Work()/f.p.work)
	}
	return f.call.rows > 0
}

// cut returns the chunk's part of a tensor that has the size of step i, or nil if it is nil.
func (f *Frame) cut(all []float32, i int) []float32 {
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
		return f.cut(f.X[s.Ints[0]], i)
	case i == len(f.p.Steps)-1:
		return f.cut(f.Y, i)
	}
	return f.buffer(f.p.places[i].value, f.p.places[i].size)
}

func (f *Frame) gradient(i int) []float32 {
	switch s := &f.p.Steps[i]; {
	case s.Op == OpInput:
		return f.cut(f.DX[s.Ints[0]], i)
	case s.Op == OpParameter:
		return f.cut(f.DW[s.Ints[0]], i)
	case i == len(f.p.Steps)-1:
		return f.cut(f.DY, i)
	}
	return f.buffer(f.p.places[i].gradient, f.p.places[i].size)
}

// bind returns the call of step i.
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

// wants decides whether the gradient of step i is needed, once that is known of its inputs.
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

// backward passes the gradient of step i on to its inputs.
func (f *Frame) backward(i int) {
	s := &f.p.Steps[i]
	if s.In == nil && f.states[i] == wanted { // the output does not depend on it
		clear(f.gradient(i))
	}
	if s.In == nil || f.states[i] != written {
		return
	}
	c := f.bind(i)
	c.dy = f.gradient(i)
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
