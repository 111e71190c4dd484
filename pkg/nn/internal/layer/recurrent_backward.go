package layer

import "github.com/lockstep-ml/lockstep/pkg/tensor"

func (l recurrent) Backward(p *Pass) {
	h := l.hidden
	for k := range l.dirs {
		d := l.direction(p, k)
		dh := d.vectors // where the gradients with respect to the outputs are added up
		if l.last {
			clear(dh.x)
			d.eachFinal(func(r, at int) { copy(dh.at(at, h), p.DY()[(r*l.dirs+k)*h:]) })
		} else {
			dh = l.outputs(p.DY(), k)
		}
		clear(d.dstate)
		d.markTruncated()
		p.Engine().Pack(p.Packed(), d.weightHH, tensor.Gemm{N: h, K: l.gates * h})
		for i := d.longest - 1; i >= 0; i-- {
			d.backward(i, dh)
		}
		d.backwardWeights(k)
	}
}

// markTruncated flags the positions at which gradients stop, if some are skipped: those do not count.
func (d *direction) markTruncated() {
	for r := 0; r < d.p.Rows() && d.any() && d.truncate > 0; r++ {
		count := 0
		for i := range d.steps {
			if run := d.runAt(r, i); run.flag != skipped {
				if d.marks[run.now] = 0; count%d.truncate == 0 {
					d.marks[run.now] = truncated
				}
				count++
			}
		}
	}
}

// backward computes the gradients of step i, and adds what flows back from it to dh.
func (d *direction) backward(i int, dh track) {
	eng, n, h, states := d.p.Engine(), d.gates*d.hidden, d.hidden, d.states*d.hidden
	d.eachRun(i, func(r stepRun) {
		s, dstate := d.step(r), d.dstate[r.first*states:][:r.rows*states]
		s.dh, s.dstate = dh.of(r, r.now), tensor.Strided{X: dstate, Step: states}
		if r.flag != skipped {
			d.cell.backward(eng, s)
		}
		for row := 0; row < r.rows && r.flag == skipped; row++ { // the gradients of the state pass unchanged
			clear(s.row(s.a, row, d.gates))
			clear(s.row(s.b, row, d.gates))
		}
		if r.flag == truncated {
			clear(dstate)
		} else if i > 0 && (r.flag == skipped || d.direct) {
			eng.AddStrided(dh.of(r, r.before), s.dh, r.rows, h)
		}
	})
	if i > 0 {
		d.multiply(i, tensor.Gemm{N: h, K: n, Accumulate: true}, func(r stepRun) (c, a tensor.Strided, ok bool) {
			return dh.of(r, r.before), d.b.of(r, r.now), r.flag == 0
		})
	}
}

// backwardWeights computes the gradients of direction k with respect to its parameters and to x.
func (d *direction) backwardWeights(k int) {
	p, n, befores := d.p, d.gates*d.hidden, d.vectors
	for i := range d.longest {
		d.eachRun(i, func(r stepRun) { copyRows(befores.of(r, r.now), d.step(r).before, r.rows, d.hidden) })
	}
	eng, lanes := p.Engine(), p.LanePositions()
	eng.ColSumLanes(p.Grad(4*k+3), d.b.x, n, lanes)
	eng.ColSumLanes(p.Grad(4*k+2), d.a.x, n, lanes)
	eng.GemmLanes(p.Grad(4*k+1), d.b.x, befores.x, n, d.hidden, lanes)
	eng.GemmLanes(p.Grad(4*k), d.a.x, p.X(0), n, d.in, lanes)
	if dx := p.DX(0); dx != nil {
		eng.Gemm(dx, d.a.x, d.weightIH, tensor.Gemm{M: d.positions(p), N: d.in, K: n, Accumulate: k > 0})
	}
}
