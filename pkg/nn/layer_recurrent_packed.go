package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// packedRecurrent is recurrent for sequences of variable length. Its buffers are packed like its
// input. Step i gathers the records that are longer than i, so that they share one product with
// weight_hh.
type packedRecurrent struct{ recurrent }

// packedMemory is the scratch of a packedRecurrent.
type packedMemory struct {
	dh, dstate []float32 // (B, H) and (B, states*H): what flows back from the next step
	h, gates   []float32 // (B, H) and (B, G*H): operand and result of the gathered product
	zeros      []float32
	befores    []float32 // (positions, H)
}

// scratch returns the size of packedMemory per record.
func (l packedRecurrent) scratch() int {
	return l.hidden * (2 + l.states + l.gates + max(l.states, 1) + l.steps)
}

func (l packedRecurrent) memory(p *Pass) packedMemory {
	free := p.Scratch()
	take := func(vectors int) []float32 {
		part := free[:vectors*l.hidden]
		free = free[len(part):]
		return part
	}
	rows := p.Rows()
	m := packedMemory{dh: take(rows), dstate: take(rows * l.states), h: take(rows), gates: take(rows * l.gates), zeros: take(max(l.states, 1)), befores: take(l.positions(p))}
	clear(m.zeros)
	return m
}

// longest returns the length of the longest record.
func (l packedRecurrent) longest(p *Pass) (steps int) {
	for r := range p.Rows() {
		_, n := l.span(p, r)
		steps = max(steps, n)
	}
	return steps
}

// each calls f for the records r that have a step i, which k counts, with the memory of that step.
func (l packedRecurrent) each(p *Pass, d direction, i int, zeros []float32, f func(k, r, now int, s cellStep)) (count int) {
	offsets := p.Offsets()
	for r := range p.Rows() {
		if offsets[r+1]-offsets[r] <= i {
			continue
		}
		now, before := offsets[r]+i, offsets[r]+i-1
		if d.reverse {
			now, before = offsets[r+1]-1-i, offsets[r+1]-i
		}
		if i == 0 {
			before = -1
		}
		f(count, r, now, l.step(d, 0, 1, now, before, zeros))
		count++
	}
	return count
}

func (l packedRecurrent) Forward(p *Pass) {
	m, eng, n, h := l.memory(p), p.Engine(), l.gates*l.hidden, l.hidden
	if l.last {
		clear(p.Y()) // of empty records
	}
	for dir := range l.dirs {
		d := l.direction(p, dir)
		l.project(p, d)
		for i := range l.longest(p) {
			count := l.each(p, d, i, m.zeros, func(k, _, _ int, s cellStep) { copy(m.h[k*h:], s.row(s.before, 0, 1)) })
			eng.GemmPacked(m.gates, m.h, p.Packed(), tensor.Gemm{M: count, Bias: d.biasHH})
			l.each(p, d, i, m.zeros, func(k, r, _ int, s cellStep) {
				if a := s.row(s.a, 0, l.gates); l.apart {
					copy(s.b.X, m.gates[k*n:][:n])
				} else {
					eng.Add(a, a, m.gates[k*n:][:n])
				}
				if l.cell.forward(eng, s); l.last {
					copy(p.Y()[(r*l.dirs+dir)*h:], s.row(s.h, 0, 1))
				}
			})
		}
	}
}

func (l packedRecurrent) Backward(p *Pass) {
	m, h := l.memory(p), l.hidden
	for dir := range l.dirs {
		d := l.direction(p, dir)
		clear(m.dh)
		clear(m.dstate)
		for r := 0; r < p.Rows() && l.last; r++ {
			copy(m.dh[r*h:][:h], p.DY()[(r*l.dirs+dir)*h:])
		}
		p.Engine().Pack(p.Packed(), d.weightHH, tensor.Gemm{N: h, K: l.gates * h})
		for i := l.longest(p) - 1; i >= 0; i-- {
			l.backwardStep(p, d, dir, i, m)
		}
		l.backwardWeights(p, d, dir, m.befores)
	}
}

// backwardStep computes the gradients of step i, and what flows back from it.
func (l packedRecurrent) backwardStep(p *Pass, d direction, dir, i int, m packedMemory) {
	eng, n, h := p.Engine(), l.gates*l.hidden, l.hidden
	stops := i == 0 || l.truncate > 0 && i%l.truncate == 0
	count := l.each(p, d, i, m.zeros, func(k, r, now int, s cellStep) {
		dh, dstate := m.dh[r*h:][:h], m.dstate[r*h*l.states:][:h*l.states]
		if !l.last {
			eng.Add(dh, dh, l.outputs(p.DY(), dir).at(0, now, h))
		}
		s.dh, s.dstate = tensor.Strided{X: dh, Step: h}, tensor.Strided{X: dstate, Step: len(dstate)}
		l.cell.backward(eng, s)
		copy(m.befores[now*h:], s.row(s.before, 0, 1))
		copy(m.gates[k*n:][:n], l.recurrentGates(d)[now*n:])
		if stops {
			clear(dh)
			clear(dstate)
		}
	})
	if !stops {
		eng.GemmPacked(m.h, m.gates, p.Packed(), tensor.Gemm{M: count})
		l.each(p, d, i, m.zeros, func(k, r, _ int, _ cellStep) { eng.Add(m.dh[r*h:][:h], m.dh[r*h:][:h], m.h[k*h:][:h]) })
	}
}
