package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

func (l recurrent) Backward(p *Pass) {
	h := l.hidden
	for k := range l.dirs {
		d := l.direction(p, k)
		d.dh = d.vectors
		if l.last {
			p.Engine().Fill(d.dh.x, 0)
			d.eachFinal(func(r, at int) { copy(d.dh.at(at, h), p.DY()[(r*l.dirs+k)*h:]) })
		} else {
			d.dh = l.outputs(p.DY(), k)
		}
		clear(d.dstate)
		p.Engine().Pack(p.Packed(), d.weightHH, tensor.Gemm{N: h, K: l.gates * h})
		d.run((*direction).backwardSteps, d.byRecords())
		d.run((*direction).copyPrevOutputs, true)
		d.backwardWeights(k)
	}
}

func (d *direction) backwardSteps() {
	for i := d.longest - 1; i >= 0; i-- {
		d.backward(i)
	}
}

// backward backpropagates through time step i, and adds the gradient that flows to the previous step to d.dh.
func (d *direction) backward(i int) {
	eng, dh, n, h, states := d.eng, d.dh, d.gates*d.hidden, d.hidden, d.states*d.hidden
	stops := i == 0 || d.truncate > 0 && i%d.truncate == 0
	d.eachRun(i, func(r stepRun) {
		s, dstate := d.step(r), d.dstate[r.first*states:][:r.rows*states]
		s.dh, s.dstate = dh.of(r, r.now), tensor.Strided{X: dstate, Step: states}
		d.cell.backward(eng, s)
		if stops {
			clear(dstate)
		} else if d.direct {
			eng.AddStrided(dh.of(r, r.before), s.dh, r.rows, h)
		}
	})
	if !stops {
		d.multiply(i, tensor.Gemm{N: h, K: n, Accumulate: true}, func(r stepRun) (c, a tensor.Strided) {
			return dh.of(r, r.before), d.b.of(r, r.now)
		})
	}
}

// copyPrevOutputs fills d.vectors so that each position holds the output of the preceding time step. The gradient of
// weight_hh is computed from those outputs.
func (d *direction) copyPrevOutputs() {
	for i := range d.longest {
		d.eachRun(i, func(r stepRun) { copyRows(d.vectors.of(r, r.now), d.step(r).before, r.rows, d.hidden) })
	}
}

// backwardWeights computes the parameter gradients of direction k, and its contribution to the input gradient.
func (d *direction) backwardWeights(k int) {
	p, n, prevOutputs := d.p, d.gates*d.hidden, d.vectors
	eng, lanes := p.Engine(), p.LanePositions()
	eng.ColSumLanes(p.Grad(4*k+3), d.b.x, n, lanes)
	eng.ColSumLanes(p.Grad(4*k+2), d.a.x, n, lanes)
	eng.GemmLanes(p.Grad(4*k+1), d.b.x, prevOutputs.x, n, d.hidden, lanes)
	eng.GemmLanes(p.Grad(4*k), d.a.x, p.X(0), n, d.in, lanes)
	if dx := p.DX(0); dx != nil {
		eng.Gemm(dx, d.a.x, d.weightIH, tensor.Gemm{M: p.positions(), N: d.in, K: n, Accumulate: k > 0})
	}
}
