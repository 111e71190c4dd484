package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// recurrent runs a cell along a sequence, in one or both directions:
//
//	x, dx  (B, T, In)       y, dy  (B, T, Dirs*H), or (B, Dirs*H) of the last step
//	weight_ih  (G*H, In)    weight_hh  (G*H, H)    bias_ih, bias_hh  (G*H)
//
// with G gates of H numbers each. The products with x, a = x weight_ihᵀ + bias_ih, are
// computed for all steps at once, those with the state step by step.
type recurrent struct {
	cell cell
	cellShape
	mask
	in, hidden int
	dirs       int
	last       bool
	truncate   int // number of steps, skipped ones aside, after which gradients stop; 0 for never
}

// cell computes one step of some records.
type cell interface {
	shape() cellShape
	// forward computes s.h and s.state from the pre-activations in s.a and s.b, which it
	// replaces by what backward needs.
	forward(eng *tensor.Engine, s cellStep)
	// backward replaces s.a and s.b by their gradients, s.dh by the part of the gradient
	// with respect to s.before that does not flow through them, and s.dstate by the
	// gradient of the previous state.
	backward(eng *tensor.Engine, s cellStep)
}

// cellShape says what a cell needs.
type cellShape struct {
	gates  int // G
	states int // vectors of H that are kept besides the output
	// apart means that the products with the previous state are kept separately in b.
	// Otherwise they are added to a.
	apart bool
	// direct means that s.dh may have elements other than zero after backward.
	direct bool
}

// cellStep is one step of some records, with one row per record: hidden elements, or
// gates times as many in a and b.
type cellStep struct {
	rows, hidden       int
	a, b               tensor.Strided
	h, before          tensor.Strided // output, and output of the previous step
	state, stateBefore tensor.Strided // cellShape.states vectors per record
	dh, dstate         tensor.Strided
}

// row returns row r of x, n vectors long.
func (s cellStep) row(x tensor.Strided, r, n int) []float32 { return x.X[r*x.Step:][:n*s.hidden] }

// recurrentKind returns the kind of layer that runs the cell c.
func recurrentKind(name, summary string, c cell) LayerKind {
	return LayerKind{
		Entry: Entry{Name: name, Class: classLayer, Shapes: "(t, n) -> (t, units); (units) if output is last; twice as many if bidirectional", Summary: summary,
			Fields: []Field{
				integer("units", 0, "hidden size").required().min(1).max(1 << 16).short(),
				word("output", "all", []string{"all", "last"}, "the output at all positions, or at the last one only"),
				boolean("bidirectional", false, "a second state runs backwards; the two outputs are concatenated"),
				paddingField(),
				integer("truncate", 0, "truncated backpropagation: gradients flow back over at most this many positions, not counting padding, while the state continues; 0 does not truncate").min(0),
				word("init", "uniform_fan_in", initNames(), "initial weights of the input; uniform_fan_in is uniform within 1/sqrt(units), also for the bias, which otherwise starts at 0"),
				word("state_init", "uniform_fan_in", initNames(), "the same for the recurrent weights, often orthogonal"),
			}},
		Fit: func(s *Site) Fitted { return fitRecurrent(s, name, c) },
	}
}

func fitRecurrent(s *Site, name string, c cell) Fitted {
	in, ok := s.sequence(name)
	if !ok {
		return Fitted{}
	}
	l := recurrent{cell: c, cellShape: c.shape(), mask: s.mask(in[0]), in: in[1], hidden: s.Int("units"), dirs: 1, last: s.Text("output") == "last", truncate: s.Int("truncate")}
	if s.Bool("bidirectional") {
		l.dirs = 2
	}
	f := Fitted{Layer: l, Out: []int{l.steps, l.dirs * l.hidden}, Spends: true, Sequence: KeepsLength, KeepInts: []int{l.flags()}}
	if l.last {
		f.Out, f.Sequence = f.Out[1:], PoolsLength
		s.pools(name)
	}
	n, h := l.gates*l.hidden, l.hidden
	ofInput, ofState := Init{Kind: s.Text("init"), FanIn: l.in, FanOut: n}, Init{Kind: s.Text("state_init"), FanIn: h, FanOut: n}
	if ofInput.Kind == "uniform_fan_in" {
		ofInput.FanIn = h
	}
	apart, last := 0, 0
	if l.apart {
		apart = l.steps * n
	}
	if l.last {
		last = l.steps * h
	}
	for d := range l.dirs {
		suffix := []string{"_l0", "_l0_reverse"}[d]
		f.Params = append(f.Params,
			Param{Name: "weight_ih" + suffix, Shape: []int{n, l.in}, Init: ofInput},
			Param{Name: "weight_hh" + suffix, Shape: []int{n, h}, Init: ofState},
			Param{Name: "bias_ih" + suffix, Shape: []int{n}, Init: biasInit(ofInput)},
			Param{Name: "bias_hh" + suffix, Shape: []int{n}, Init: biasInit(ofState)})
		f.Keep = append(f.Keep, l.steps*n, apart, l.steps*h*l.states, last)
	}
	f.Scratch = l.steps*h + h + h*l.states + h*max(l.states, 1) // outputs before, dh, dstate, zeros
	f.MACs = l.dirs * l.steps * n * (l.in + h)
	if packed := (packedRecurrent{l}); s.variable() {
		f.Layer, f.Scratch = packed, packed.scratch()
	}
	return f
}

// track holds a vector of H numbers for every record and position.
type track struct {
	x                []float32
	record, position int // distances between records and positions in x
}

func (t track) at(r, i, n int) []float32 { return t.x[r*t.record+i*t.position:][:n] }

// all returns position i of the records from r on.
func (t track) all(r, i int) tensor.Strided {
	return tensor.Strided{X: t.x[r*t.record+i*t.position:], Step: t.record}
}

// direction is the memory of one direction in a pass.
type direction struct {
	a, b, state        []float32 // (B, T, …)
	h                  track
	weightIH, weightHH []float32
	biasIH, biasHH     []float32
	reverse            bool
}

func (l recurrent) direction(p *Pass, k int) direction {
	d := direction{a: p.Keep(4 * k), b: p.Keep(4*k + 1), state: p.Keep(4*k + 2),
		weightIH: p.Param(4 * k), weightHH: p.Param(4*k + 1), biasIH: p.Param(4*k + 2), biasHH: p.Param(4*k + 3),
		reverse: k == 1}
	if l.last {
		d.h = track{x: p.Keep(4*k + 3), record: l.steps * l.hidden, position: l.hidden}
	} else {
		d.h = l.outputs(p.Y(), k)
	}
	return d
}

// outputs returns direction k's part of the output, or of its gradient, at all positions.
func (l recurrent) outputs(y []float32, k int) track {
	width := l.dirs * l.hidden
	return track{x: y[k*l.hidden:], record: l.steps * width, position: width}
}

// at returns the position of step i and that of the previous step, -1 if there is none.
func (l recurrent) at(d direction, i int) (now, before int) {
	if !d.reverse {
		return i, i - 1
	}
	now, before = l.steps-1-i, l.steps-i
	if before == l.steps {
		before = -1
	}
	return now, before
}

// project computes the products with x of all positions, and packs weight_hh.
func (l recurrent) project(p *Pass, d direction) {
	n := l.gates * l.hidden
	p.Engine().Gemm(d.a, p.X(0), d.weightIH, tensor.Gemm{M: l.positions(p), N: n, K: l.in, TransB: true, Bias: d.biasIH})
	p.Engine().Pack(p.Packed(), d.weightHH, tensor.Gemm{N: n, K: l.hidden, TransB: true})
}

// recurrentGates returns the buffer of the products with weight_hh, or of their gradients.
func (l recurrent) recurrentGates(d direction) []float32 {
	if l.apart {
		return d.b
	}
	return d.a
}

func (l recurrent) Forward(p *Pass) {
	zeros, eng := l.zeros(p), p.Engine()
	l.mark(p)
	for k := range l.dirs {
		d := l.direction(p, k)
		l.project(p, d)
		for i := range l.steps {
			now, before := l.at(d, i)
			l.recur(p, d, now, before)
			for from, to := 0, 0; from < p.Rows(); from = to {
				to = l.run(p, from, now)
				skips := l.flag(p, from, now) == skipped
				s := l.step(d, from, to, now, before, zeros)
				if !skips {
					l.cell.forward(eng, s)
				}
				for r := 0; r < s.rows && skips; r++ {
					copy(s.row(s.h, r, 1), s.row(s.before, r, 1))
					copy(s.row(s.state, r, l.states), s.row(s.stateBefore, r, l.states))
				}
			}
		}
		if l.last {
			final, _ := l.at(d, l.steps-1)
			for r := range p.Rows() {
				copy(p.Y()[(r*l.dirs+k)*l.hidden:], d.h.at(r, final, l.hidden))
			}
		}
	}
}

// zeros returns the output and the state before the first step.
func (l recurrent) zeros(p *Pass) []float32 {
	z := p.Scratch()[p.Rows()*l.hidden*(l.steps+1+l.states):][:l.hidden*max(l.states, 1)]
	clear(z)
	return z
}

// recur adds bias_hh and the product of the previous state with the packed weight_hh.
func (l recurrent) recur(p *Pass, d direction, now, before int) {
	n, into := l.gates*l.hidden, l.recurrentGates(d)
	if before >= 0 {
		p.Engine().GemmPacked(into[now*n:], d.h.x[before*d.h.position:], p.Packed(), tensor.Gemm{M: p.Rows(),
			Accumulate: !l.apart, Bias: d.biasHH, Lda: d.h.record, Ldc: l.steps * n})
		return
	}
	for r := range p.Rows() { // the state is zero
		row := into[(r*l.steps+now)*n:][:n]
		if l.apart {
			copy(row, d.biasHH)
		} else {
			p.Engine().Add(row, row, d.biasHH)
		}
	}
}

// step returns the memory of one step for records from to to, exclusive.
func (l recurrent) step(d direction, from, to, now, before int, zeros []float32) cellStep {
	h := l.hidden
	at := func(x []float32, position, each int) tensor.Strided {
		return track{x: x, record: l.steps * each, position: each}.all(from, position)
	}
	s := cellStep{rows: to - from, hidden: h, a: at(d.a, now, l.gates*h), h: d.h.all(from, now), before: tensor.Strided{X: zeros},
		state: at(d.state, now, h*l.states), stateBefore: tensor.Strided{X: zeros}}
	if l.apart {
		s.b = at(d.b, now, l.gates*h)
	}
	if before >= 0 {
		s.before, s.stateBefore = d.h.all(from, before), at(d.state, before, h*l.states)
	}
	return s
}

// flag returns the flag of record r at a position.
func (l recurrent) flag(p *Pass, r, now int) int32 {
	if !l.any() {
		return 0
	}
	return p.KeepInts(0)[r*l.steps+now]
}

// run returns the end of the run of records that starts at from and has one flag at position now.
func (l recurrent) run(p *Pass, from, now int) (to int) {
	if !l.any() {
		return p.Rows()
	}
	flags := p.KeepInts(0)[now:]
	for to = from + 1; to < p.Rows() && flags[to*l.steps] == flags[from*l.steps]; to++ {
	}
	return to
}

// recurrentKinds lists the recurrent layers.
func recurrentKinds() []LayerKind {
	return []LayerKind{
		recurrentKind("rnn", "a simple recurrent layer with tanh", rnnCell{}),
		recurrentKind("lstm", "long short-term memory: a recurrent layer with a gated memory cell", lstmCell{}),
		recurrentKind("gru", "gated recurrent unit: a recurrent layer with two gates", gruCell{}),
	}
}
