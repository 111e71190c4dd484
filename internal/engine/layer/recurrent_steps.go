package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// track is a buffer that holds one vector for every sequence position in a batch.
type track struct {
	x     []float32
	width int // width is the stride between consecutive positions in x.
}

// at returns the first n elements of the vector at the given position.
func (t track) at(position, n int) []float32 { return t.x[position*t.width:][:n] }

// of returns a strided view of the vectors at one time step, for a run r of consecutive records of equal length. The
// view has one row per record. position is the index of the first record's vector.
func (t track) of(r stepRun, position int) tensor.Strided {
	return tensor.Strided{X: t.x[position*t.width:], Step: r.length * t.width}
}

// copyRows copies the given number of rows, each of n elements, from src to dst.
func copyRows(dst, src tensor.Strided, rows, n int) {
	for r := range rows {
		copy(dst.X[r*dst.Step:][:n], src.X[r*src.Step:])
	}
}

// direction holds the buffers and parameters for running one direction of a recurrent layer over a range of records.
type direction struct {
	recurrent
	recurrentScratch
	p        *Pass
	eng      *tensor.Engine
	from, to int // The records in [from, to) are computed.
	longest  int
	even     bool  // even means that all records in the range [from, to) have the same sequence length.
	dh       track // dh is where Backward accumulates the gradients of the outputs.
	// a and b hold the pre-activations that come from the input and from the previous output. They share one buffer
	// unless the cell needs them separately. state holds the cell's internal state, and h holds its output.
	a, b, state, h     track
	weightIH, weightHH []float32
	biasIH, biasHH     []float32
	reverse            bool
}

// recurrentScratch holds the temporary buffers of a recurrent layer, which are slices of Pass.Scratch.
type recurrentScratch struct {
	// vectors holds one vector of the hidden size per position. The backward pass uses it for output gradients and for
	// the outputs of the preceding time steps.
	vectors track
	// dstate is the gradient of the cell's state that flows back from the next time step. It has the shape (records,
	// states*hidden).
	dstate []float32
	// zeros is an all-zero buffer. It stands in for the previous output and the previous state in the first time step.
	zeros []float32
	// gathered holds contiguous copies of the operand and the result of direction.multiply. Their shapes are (records,
	// hidden) and (records, gates*hidden).
	gathered []float32
}

func (l recurrent) direction(p *Pass, k int) direction {
	n, h, rows := l.gates*l.hidden, l.hidden, p.Rows()
	d := direction{recurrent: l, p: p, reverse: k == 1,
		a: track{p.Keep(4 * k), n}, b: track{p.Keep(4*k + 1), n}, state: track{p.Keep(4*k + 2), l.states * h}, h: track{p.Keep(4*k + 3), h},
		weightIH: p.Param(4 * k), weightHH: p.Param(4*k + 1), biasIH: p.Param(4*k + 2), biasHH: p.Param(4*k + 3)}
	if !l.apart {
		d.b = d.a
	}
	if !l.last {
		d.h = l.outputs(p.Y(), k)
	}
	d.choose(p.Engine(), 0, rows)
	free := p.Scratch()
	take := func(vectors int) (part []float32) {
		part, free = free[:vectors*h], free[vectors*h:]
		return part
	}
	d.recurrentScratch = recurrentScratch{track{take(p.positions()), h}, take(rows * l.states), take(max(l.states, 1)), take(rows * (1 + l.gates))}
	clear(d.zeros)
	return d
}

// choose sets the range of records, [from, to), over which this direction of the recurrent layer runs, and the engine
// that computes them.
func (d *direction) choose(eng *tensor.Engine, from, to int) {
	d.eng, d.from, d.to, d.longest = eng, from, to, 0
	positions := 0
	for r := from; r < to; r++ {
		_, length := d.p.span(r)
		d.longest, positions = max(d.longest, length), positions+length
	}
	d.even = positions == (to-from)*d.longest
}

// outputs returns the columns of y that belong to direction k, for all positions. y is the layer's output or its
// gradient.
func (l recurrent) outputs(y []float32, k int) track {
	return track{y[min(k*l.hidden, len(y)):], l.dirs * l.hidden}
}

// eachFinal calls f with the position of the last step of every record that is not empty.
func (d *direction) eachFinal(f func(r, position int)) {
	for r := range d.p.Rows() {
		if _, length := d.p.span(r); length > 0 {
			f(r, d.runAt(r, length-1).now)
		}
	}
}

// stepRun identifies one time step of a run of consecutive records that have the same length. Their vectors are evenly
// spaced in memory, so a single kernel call can compute all of them.
type stepRun struct {
	first, rows int // first is the index of the first record, and rows is the number of records.
	length      int
	// now and before are the first record's positions in this time step and in the previous one. before is -1 in the
	// first step.
	now, before int
}

// runAt returns a stepRun for time step i that contains only record r. The run is empty if the record is too short to
// have that step.
func (d *direction) runAt(r, i int) stepRun {
	start, length := d.p.span(r)
	if i >= length {
		return stepRun{}
	}
	run := stepRun{first: r, rows: 1, length: length, now: start + i, before: start + i - 1}
	if d.reverse {
		run.now, run.before = start+length-1-i, start+length-i
	}
	if i == 0 {
		run.before = -1
	}
	return run
}

// eachRun calls f for each run of consecutive records of equal length, at time step i. It skips records that are too
// short to have that step.
func (d *direction) eachRun(i int, f func(stepRun)) {
	run := d.runAt(d.from, i)
	if d.even {
		run.rows = d.to - d.from
	}
	for r := d.from + max(run.rows, 1); r < d.to; r++ {
		next := d.runAt(r, i)
		if next.length == run.length {
			run.rows += next.rows
			continue
		}
		if run.rows > 0 {
			f(run)
		}
		run = next
	}
	if run.rows > 0 {
		f(run)
	}
}

// step returns the buffers that the recurrent cell reads and writes for r, which is one time step of consecutive
// records of equal length.
func (d *direction) step(r stepRun) cellStep {
	zeros := tensor.Strided{X: d.zeros}
	s := cellStep{rows: r.rows, hidden: d.hidden, a: d.a.of(r, r.now), b: d.b.of(r, r.now), h: d.h.of(r, r.now), state: d.state.of(r, r.now),
		before: zeros, stateBefore: zeros}
	if r.before >= 0 {
		s.before, s.stateBefore = d.h.of(r, r.before), d.state.of(r, r.before)
	}
	return s
}

// multiply computes the recurrent matrix product of time step i for all records, using the prepacked weight_hh. g
// describes the product.
//
// The records are grouped into runs of equal length, and the callback returns the result buffer and the left operand
// for one run. If there are several runs, their rows are first gathered so that a single matrix product covers them
// all.
func (d *direction) multiply(i int, g tensor.Gemm, operands func(stepRun) (c, a tensor.Strided)) {
	eng, rows, scratch := d.eng, d.to-d.from, d.gathered[d.from*(g.K+g.N):]
	allA, allC := tensor.Strided{X: scratch[:rows*g.K], Step: g.K}, tensor.Strided{X: scratch[rows*g.K:], Step: g.N}
	d.eachRun(i, func(r stepRun) {
		c, a := operands(r)
		if r.rows == rows {
			eng.GemmPacked(c.X, a.X, d.p.Packed(), tensor.Gemm{M: rows, Accumulate: g.Accumulate, Bias: g.Bias, Lda: a.Step, Ldc: c.Step})
			return
		}
		copyRows(allA.From(g.M*g.K), a, r.rows, g.K)
		if g.Accumulate {
			copyRows(allC.From(g.M*g.N), c, r.rows, g.N)
		}
		g.M += r.rows
	})
	if g.M == 0 {
		return
	}
	eng.GemmPacked(allC.X, allA.X, d.p.Packed(), g)
	d.eachRun(i, func(r stepRun) {
		c, _ := operands(r)
		copyRows(c, allC, r.rows, g.N)
		allC = allC.From(r.rows * g.N)
	})
}
