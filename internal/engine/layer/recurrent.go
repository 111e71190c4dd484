package layer

import (
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// recurrent runs an RNN, LSTM or GRU cell along a sequence, in one or both directions:
//
//	x, dx  (positions, In)  y, dy  (positions, Dirs*H), or (B, Dirs*H) of the last step
//	weight_ih  (G*H, In)    weight_hh  (G*H, H)    bias_ih, bias_hh  (G*H)
//
// The cell has G gates of H numbers each. The input projections, a = x weight_ihᵀ + bias_ih, are computed for all time
// steps at once. The products with the state are computed step by step.
//
// Like x, all buffers store the positions of the records one after another, without padding. Sequences of fixed length
// are just the special case in which all records have the same length.
type recurrent struct {
	cell cell
	cellShape
	in, hidden int
	dirs       int
	last       bool
	truncate   int // truncate is the number of time steps after which backpropagation is cut off. 0 disables truncation.
}

// cell computes one time step of a recurrent layer for a group of records.
type cell interface {
	shape() cellShape
	// forward computes the output s.h and the state s.state from the pre-activations s.a and s.b. It overwrites s.a and
	// s.b with the values that backward needs.
	forward(eng *tensor.Engine, s cellStep)
	// backward backpropagates through one time step, in place. It replaces the pre-activations s.a and s.b with their
	// gradients, and s.dstate with the gradient of the previous state.
	//
	// On entry, s.dh is the gradient of this step's output. On return, it is the gradient that reaches the previous
	// step's output directly, without passing through the pre-activations.
	backward(eng *tensor.Engine, s cellStep)
}

// cellShape describes the buffers that a recurrent cell needs.
type cellShape struct {
	gates  int // gates is the number of gates, G.
	states int // states is the number of hidden-size vectors that the cell keeps in addition to its output.
	// apart means that the cell needs its two pre-activations separately. cellStep.a then holds the input projection,
	// and cellStep.b holds weight_hh times the previous output. Otherwise cellStep.a holds their sum.
	apart bool
	// direct means that the output depends directly on the previous output, as in a GRU. The cell's backward method may
	// then leave a nonzero gradient in cellStep.dh.
	direct bool
}

// cellStep holds the buffers for one time step of a recurrent cell, for a group of records. Each buffer has one row per
// record. The length of a row is the hidden size, except in the pre-activations a and b, where it is the hidden size
// times the number of gates.
type cellStep struct {
	rows, hidden int
	a, b         tensor.Strided
	h, before    tensor.Strided // h is the output of this step, and before is the output of the previous step.
	// state and stateBefore hold the cell's internal state, such as the memory of an LSTM, after and before this step.
	// Each has cellShape.states vectors per record.
	state, stateBefore tensor.Strided
	dh, dstate         tensor.Strided
}

// row returns row r of x, with a length of n times the hidden size.
func (s cellStep) row(x tensor.Strided, r, n int) []float32 { return x.X[r*x.Step:][:n*s.hidden] }

// recurrentKind returns the kind of layer that runs the cell c.
func recurrentKind(name, summary string, c cell) LayerKind {
	return skipsPadding(0, removePadding, LayerKind{
		Entry: schema.Entry{Name: name, Class: schema.ClassLayer, Shapes: "(t, n) -> (t, units); (units) if output is last; twice as many if bidirectional", Summary: summary,
			Fields: []schema.Field{
				schema.Integer("units", 0, "hidden size").Needed().AtLeast(1).AtMost(1 << 16).Nameless(),
				schema.Word("output", "all", []string{"all", "last"}, "the output at all positions, or at the last one only"),
				schema.Boolean("bidirectional", false, "also reads the sequence backwards, and concatenates the outputs of both directions"),
				paddingField(),
				schema.Integer("truncate", 0, "truncated backpropagation through time: gradients flow back over at most this many positions, not counting "+
					"padding. The hidden state itself is not reset. 0 disables truncation").AtLeast(0),
				schema.Word("init", "uniform_fan_in", initNames(), "how the input weights are initialized. `uniform_fan_in` draws the weights and the "+
					"bias uniformly from ±1/sqrt(units), and the other methods start the bias at 0"),
				schema.Word("state_init", "uniform_fan_in", initNames(), "how the recurrent weights are initialized. `orthogonal` is a common choice"),
			}},
		Fit: func(s *Site) Fitted { return fitRecurrent(s, name, c) },
	})
}

func fitRecurrent(s *Site, name string, c cell) Fitted {
	in, ok := s.sequence(name)
	if !ok {
		return Fitted{}
	}
	steps := in[0]
	l := recurrent{cell: c, cellShape: c.shape(), in: in[1], hidden: s.Int("units"), dirs: 1, last: s.Text("output") == "last", truncate: s.Int("truncate")}
	if s.Bool("bidirectional") {
		l.dirs = 2
	}
	f := Fitted{Layer: l, Out: []int{steps, l.dirs * l.hidden}, Spends: true, Sequence: KeepsLength}
	if l.last {
		f.Out, f.Sequence = f.Out[1:], PoolsLength
	}
	n, h := l.gates*l.hidden, l.hidden
	ofInput, ofState := Init{Kind: s.Text("init"), FanIn: l.in, FanOut: n}, Init{Kind: s.Text("state_init"), FanIn: h, FanOut: n}
	if ofInput.Kind == "uniform_fan_in" {
		ofInput.FanIn = h
	}
	apart, last := 0, 0
	if l.apart {
		apart = steps * n
	}
	if l.last {
		last = steps * h
	}
	for d := range l.dirs {
		suffix := []string{"_l0", "_l0_reverse"}[d]
		f.Params = append(f.Params,
			Param{Name: "weight_ih" + suffix, Shape: []int{n, l.in}, Init: ofInput, matrices: l.gates},
			Param{Name: "weight_hh" + suffix, Shape: []int{n, h}, Init: ofState, matrices: l.gates},
			Param{Name: "bias_ih" + suffix, Shape: []int{n}, Init: biasInit(ofInput)},
			Param{Name: "bias_hh" + suffix, Shape: []int{n}, Init: biasInit(ofState)})
		f.Keep = append(f.Keep, steps*n, apart, steps*h*l.states, last)
	}
	// Reserve the layer's temporary buffers, which are listed in the type recurrentScratch.
	f.Scratch = h * (steps + l.states + max(l.states, 1) + 1 + l.gates)
	f.MACs = l.dirs * steps * n * (l.in + h)
	return f
}

func (l recurrent) Forward(p *Pass) {
	if l.last {
		clear(p.Y()) // Empty records have no last step, so their output stays zero.
	}
	n, h := l.gates*l.hidden, l.hidden
	for k := range l.dirs {
		d := l.direction(p, k)
		p.Engine().Gemm(d.a.x, p.X(0), d.weightIH, tensor.Gemm{M: p.positions(), N: n, K: l.in, TransB: true, Bias: d.biasIH})
		p.Engine().Pack(p.Packed(), d.weightHH, tensor.Gemm{N: n, K: h, TransB: true})
		d.run((*direction).forwardSteps, d.byRecords())
		if l.last {
			d.eachFinal(func(r, at int) { copy(p.Y()[(r*l.dirs+k)*h:], d.h.at(at, h)) })
		}
	}
}

func (d *direction) forwardSteps() {
	for i := range d.longest {
		d.forward(i)
	}
}

// forward computes time step i for all records that are long enough to have that step.
func (d *direction) forward(i int) {
	eng, n := d.eng, d.gates*d.hidden
	if i > 0 {
		d.multiply(i, tensor.Gemm{N: n, K: d.hidden, Accumulate: !d.apart, Bias: d.biasHH}, func(r stepRun) (c, a tensor.Strided) {
			return d.b.of(r, r.now), d.h.of(r, r.before)
		})
	}
	d.eachRun(i, func(r stepRun) {
		s := d.step(r)
		switch bias := (tensor.Strided{X: d.biasHH}); {
		case i == 0 && d.apart: // The state before the first step is zero, so the recurrent product is just the bias.
			copyRows(s.b, bias, r.rows, n)
		case i == 0:
			eng.AddStrided(s.a, bias, r.rows, n)
		}
		d.cell.forward(eng, s)
	})
}

// recurrentKinds lists the recurrent layers.
func recurrentKinds() []LayerKind {
	return []LayerKind{
		recurrentKind("rnn", "a simple recurrent layer with tanh", rnnCell{}),
		recurrentKind("lstm", "long short-term memory: a recurrent layer with a gated memory cell", lstmCell{}),
		recurrentKind("gru", "gated recurrent unit: a recurrent layer with two gates", gruCell{}),
	}
}
