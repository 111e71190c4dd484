package nn

// nodeMemory holds the buffers of one node.
type nodeMemory struct {
	keep      [][]float32
	keepInts  [][]int32
	keepLanes [][]float32 // elements per lane
	dx        []sink
	pending   bool // see placement
}

// sink is the buffer for the gradient with respect to one input of a node. The first
// node that writes a gradient writes it in place; the gradients of others are added.
type sink struct {
	buf []float32 // nil if the gradient is not needed, or if it is DY itself
	add bool      // buf already holds a gradient, to which the layer adds
	sum []float32 // buf is added to it afterwards; nil if buf is in place
}

// allocate allocates the memory for activations and their gradients.
func (t *Trainer) allocate() {
	p, rows := t.plan, t.maxRows
	t.acts = make([][]float32, len(p.values))
	for i, v := range p.values {
		if v.root == i && v.node >= 0 {
			t.acts[i] = t.mem.Float32(rows * v.size)
		}
	}
	pl := p.placeGradients()
	mem := make([][]float32, len(pl.slots.sizes))
	for i, n := range pl.slots.sizes {
		mem[i] = t.mem.Float32(rows * n)
	}
	sums := make([][]float32, len(pl.sums))
	for i, n := range pl.sums {
		sums[i] = t.mem.Float32(rows * n)
	}
	t.dacts = make([][]float32, len(p.values))
	for i, slot := range pl.value {
		if slot >= 0 {
			t.dacts[i] = mem[slot]
		}
	}
	scratch := 0
	t.units = make([]nodeMemory, len(p.nodes))
	for i, n := range p.nodes {
		t.units[i] = t.newUnit(n, pl.how[i], sums)
		t.units[i].pending = pl.pending[i]
		scratch = max(scratch, n.Scratch)
	}
	t.scratch = t.mem.Float32(rows * scratch)
	t.shared = make([]int32, p.spec.Lanes*p.sharedWords())
	t.laneRows = make([]int, t.maxLanes+1)
	t.allocateStep()
	t.lossScratch = t.mem.Float32(rows * p.values[p.judged().logits].size)
	if w, ok := p.loss.(worker); ok {
		t.lossWork = make([]float64, w.work())
	}
	t.rowLoss = t.mem.Float32(rows * p.loss.Rows())
	t.rowWeight = t.mem.Float32(rows * p.loss.Rows())
	t.rowCounts = t.mem.Float32(rows * p.loss.Rows())
}

// allocateStep allocates the buffers of the recipe.
func (t *Trainer) allocateStep() {
	s, p := &t.step, t.plan
	s.t, s.nets = t, make([]Network, len(p.nets))
	for i := range s.nets {
		s.nets[i] = Network{s: s, number: i}
	}
	for _, n := range p.nodes {
		if n.Loss {
			s.nets[n.net].layerLoss = t.mem.Float32(t.maxRows)
		}
	}
	for _, n := range p.recipe.Keep {
		s.keep = append(s.keep, t.mem.Float32(t.maxRows*n))
	}
}

func (t *Trainer) newUnit(n planNode, how []writing, sums [][]float32) nodeMemory {
	u := nodeMemory{dx: make([]sink, len(n.in))}
	for _, size := range n.Keep {
		u.keep = append(u.keep, t.mem.Float32(t.maxRows*size))
	}
	for _, size := range n.KeepInts {
		u.keepInts = append(u.keepInts, t.mem.Int32(t.maxRows*size))
	}
	for _, size := range n.KeepLanes {
		u.keepLanes = append(u.keepLanes, t.mem.Float32(t.maxLanes*size))
	}
	for j, v := range n.in {
		grad := t.dacts[t.plan.values[v].root]
		switch how[j] {
		case writeFirst, writeAdd:
			u.dx[j] = sink{buf: grad, add: how[j] == writeAdd}
		case writeSum:
			u.dx[j] = sink{buf: sums[j], sum: grad}
		}
	}
	return u
}
