package nn

import "github.com/lockstep-ml/lockstep/pkg/tensor"

// workspace holds the memory of forward passes. Buffers have room for sequences of the maximum
// length; packed sequences use only their beginning.
type workspace struct {
	arena             *tensor.Arena
	maxRows, maxLanes int
	chunk             int // if not 0, the workspace is only for Extend with at most that many positions at once

	acts          [][]float32 // per root value
	units         []nodeMemory
	scratch, work []float32
	packed        tensor.Packed
	laneRows      []int
	words         []int32 // what layers write to Pass.Words outside of training
	loss          lossMemory
}

// nodeMemory holds the buffers of one node.
type nodeMemory struct {
	keep      [][]float32
	keepInts  [][]int32
	keepLanes [][]float32 // elements per lane
}

// lossMemory holds the buffers of a LossPass, which the outputs use in turn.
type lossMemory struct {
	loss, weight, counts, scratch []float32
	work                          []float64
	global                        *globalBatch // of contrastive; nil before its first use
}

func (m *workspace) allocate(p *Plan, rows, lanes int) {
	m.maxRows, m.maxLanes = rows, lanes
	m.acts = make([][]float32, len(p.values))
	for i, v := range p.values {
		if v.root == i && v.node >= 0 {
			if m.chunk > 0 && v.Variable {
				v.size = v.size / v.Shape[0] * m.chunk
			}
			m.acts[i] = m.arena.Float32(rows * v.size)
		}
	}
	scratch, words := 0, 0
	for _, n := range p.nodes {
		m.units = append(m.units, m.newUnit(n))
		scratch, words = max(scratch, n.each*n.Scratch), max(words, n.Words)
	}
	m.scratch, m.words, m.laneRows = m.arena.Float32(rows*scratch), make([]int32, words), make([]int, lanes+1)
	m.work = m.arena.Float32(p.workSize())
	if m.chunk > 0 {
		return
	}
	logits, lossRows, work := p.lossSizes()
	m.loss = lossMemory{scratch: m.arena.Float32(rows * logits), work: make([]float64, work),
		loss: m.arena.Float32(rows * lossRows), weight: m.arena.Float32(rows * lossRows), counts: m.arena.Float32(rows * lossRows)}
}

func (m *workspace) newUnit(n planNode) (u nodeMemory) {
	for _, size := range n.Keep {
		u.keep = append(u.keep, m.arena.Float32(m.maxRows*n.each*size))
	}
	for _, size := range n.KeepInts {
		u.keepInts = append(u.keepInts, m.arena.Int32(m.maxRows*n.each*size))
	}
	for _, size := range n.KeepLanes {
		u.keepLanes = append(u.keepLanes, m.arena.Float32(m.maxLanes*size))
	}
	return u
}

// workSize returns the largest Fitted.Work.
func (p *Plan) workSize() (n int) {
	for _, node := range p.nodes {
		n = max(n, node.Work)
	}
	return n
}

// lossSizes returns the most that any loss needs: logits and rows per record, and LossPass.Work.
func (p *Plan) lossSizes() (logits, rows, work int) {
	for _, h := range p.heads {
		v := &p.values[h.logits]
		logits, rows = max(logits, v.size), max(rows, v.maxRows()*h.loss.Rows())
		if w, ok := h.loss.(worker); ok {
			work = max(work, w.work())
		}
	}
	return logits, rows, work
}
