package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

func (l recurrent) Backward(p *Pass) {
	for k := range l.dirs {
		d := l.direction(p, k)
		l.markTruncated(p, d)
		l.backwardSteps(p, d, l.gradients(p, k))
		befores := p.Scratch()[:p.Rows()*l.steps*l.hidden]
		l.shift(befores, d, p.Rows())
		l.backwardWeights(p, d, k, befores)
	}
}

// backwardWeights computes the gradients of direction k with respect to its parameters and to x.
// befores holds the previous output of each position.
func (l recurrent) backwardWeights(p *Pass, d direction, k int, befores []float32) {
	n, eng, db, lanes := l.gates*l.hidden, p.Engine(), l.recurrentGates(d), p.LanePositions()
	eng.ColSumLanes(p.Grad(4*k+3), db, n, lanes)
	eng.ColSumLanes(p.Grad(4*k+2), d.a, n, lanes)
	eng.GemmLanes(p.Grad(4*k+1), db, befores, n, l.hidden, lanes)
	eng.GemmLanes(p.Grad(4*k), d.a, p.X(0), n, l.in, lanes)
	if dx := p.DX(0); dx != nil {
		eng.Gemm(dx, d.a, d.weightIH, tensor.Gemm{M: l.positions(p), N: l.in, K: n, Accumulate: k > 0})
	}
}

// markTruncated flags the positions at which gradients stop in a direction. Records with padding
// differ in them, because skipped positions do not count.
func (l recurrent) markTruncated(p *Pass, d direction) {
	for r := 0; r < p.Rows() && l.any() && l.truncate > 0; r++ {
		flags, count := p.KeepInts(0)[r*l.steps:], 0
		for i := range l.steps {
			if now, _ := l.at(d, i); flags[now] != skipped {
				if flags[now] = 0; count%l.truncate == 0 {
					flags[now] = truncated
				}
				count++
			}
		}
	}
}

// gradients returns where the gradients with respect to the outputs of direction k are
// added up: in the gradient of the layer's output or, if only the last step is output, in
// one vector per record.
func (l recurrent) gradients(p *Pass, k int) track {
	if !l.last {
		return l.outputs(p.DY(), k)
	}
	rows, h := p.Rows(), l.hidden
	dh := track{x: p.Scratch()[rows*l.steps*h:][:rows*h], record: h}
	for r := range rows {
		copy(dh.at(r, 0, h), p.DY()[(r*l.dirs+k)*h:])
	}
	return dh
}

// backwardSteps computes the gradients step by step, from the last to the first.
func (l recurrent) backwardSteps(p *Pass, d direction, dh track) {
	rows, n, h, eng := p.Rows(), l.gates*l.hidden, l.hidden, p.Engine()
	zeros := l.zeros(p)
	dstate := p.Scratch()[rows*(l.steps+1)*h:][:rows*h*l.states]
	clear(dstate)
	eng.Pack(p.Packed(), d.weightHH, tensor.Gemm{N: h, K: n})
	for i := l.steps - 1; i >= 0; i-- {
		now, before := l.at(d, i)
		flowing := 0 // the first record whose product with weight_hh is still due
		for from, to := 0, 0; from < rows; from = to {
			to = l.run(p, from, now)
			flag := l.flag(p, from, now)
			s := l.step(d, from, to, now, before, zeros)
			s.dh, s.dstate = dh.all(from, now), tensor.Strided{X: dstate[from*h*l.states:], Step: h * l.states}
			if flag == skipped {
				l.skip(s)
			} else {
				l.cell.backward(eng, s)
			}
			if flag == truncated || !l.any() && l.truncate > 0 && i%l.truncate == 0 {
				l.stop(s, dh)
				l.flowBack(p, d, dh, i, flowing, from)
				flowing = to
			} else if before >= 0 && dh.position > 0 && (flag == skipped || l.direct) {
				eng.AddStrided(dh.all(from, before), s.dh, s.rows, h)
			}
		}
		l.flowBack(p, d, dh, i, flowing, rows)
	}
}

// flowBack adds what flows through weight_hh in step i to the gradient of the previous output, for
// records from to to, exclusive.
func (l recurrent) flowBack(p *Pass, d direction, dh track, i, from, to int) {
	if now, before := l.at(d, i); before >= 0 && from < to {
		n := l.gates * l.hidden
		p.Engine().GemmPacked(dh.all(from, before).X, l.recurrentGates(d)[(from*l.steps+now)*n:], p.Packed(),
			tensor.Gemm{M: to - from, Accumulate: true, Lda: l.steps * n, Ldc: dh.record})
	}
}

// skip clears the gradients of the gates of a skipped step. That of the state passes unchanged.
func (l recurrent) skip(s cellStep) {
	for r := range s.rows {
		if clear(s.row(s.a, r, l.gates)); l.apart {
			clear(s.row(s.b, r, l.gates))
		}
	}
}

// stop clears the gradients with respect to the state before a step. Those with respect
// to earlier outputs stay, unless only the last step is output.
func (l recurrent) stop(s cellStep, dh track) {
	for r := range s.rows {
		if clear(s.row(s.dstate, r, l.states)); dh.position == 0 {
			clear(s.row(s.dh, r, 1))
		}
	}
}

// shift sets befores (B, T, H) to the previous output of each step.
func (l recurrent) shift(befores []float32, d direction, rows int) {
	h := l.hidden
	for r := range rows {
		for i := range l.steps {
			now, before := l.at(d, i)
			to := befores[(r*l.steps+now)*h:][:h]
			if before < 0 {
				clear(to)
			} else {
				copy(to, d.h.at(r, before, h))
			}
		}
	}
}
