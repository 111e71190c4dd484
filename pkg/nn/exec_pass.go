package nn

// pass is one run of a network over a batch. It shows each layer its part, as a Pass.
type pass struct {
	Pass
	e        *executor
	net      *netState
	params   *store
	batch    *Batch
	cache    *kvCache  // may be nil
	mask     []float32 // per position: 0 if the output of the network is not needed; may be nil
	train    bool
	draws    bool // see Pass.Drawing
	nth      int  // number of earlier passes of the network in this step
	fixed    bool // Backward must not change the parameters' gradients
	predicts bool // the outputs are the result; no loss follows
	back     bool // this is a backward pass

	n    *planNode
	unit *nodeMemory
}

// view returns what the layer sees.
func (p *pass) view() *view { return viewOf(&p.Pass) }

// enter makes the pass that of node i, which cannot read the unsaved activations.
func (p *pass) enter(i int, unsaved saved) {
	e, v := p.e, p.view()
	n, u := &e.plan.nodes[i], &e.mem.units[i]
	if p.n, p.unit = n, u; n.Sequence == PerPosition {
		p.over(&e.plan.values[n.out])
	} else {
		p.over(&planValue{})
	}
	v.node, v.y = &u.node, p.activation(n.out, unsaved&savesY)
	for j, in := range n.in {
		u.node.x[j] = p.activation(in, unsaved&savesInput(j))
	}
	first := &e.plan.values[n.in[0]]
	v.tokens, v.offsets = p.batch.Inputs[first.feature].I32, p.batch.Inputs[first.feature].Offsets
	if !first.Variable {
		v.offsets = nil
	}
	v.training, v.words, v.stride = p.train && n.factor > 0, e.mem.words, 0
	if v.training && n.Words > 0 {
		nth := p.nth
		if e.step.calibrating {
			nth += p.net.plan().passes()
		}
		v.words, v.stride = e.back.stats.layerWords(n, nth)
	}
	if p.cache != nil {
		v.past, v.cache = p.cache.length, p.cache.layers[i]
	}
	if v.back = p.back; p.back {
		p.enterBackward()
	}
}

// enterBackward shows the layer its gradients.
func (p *pass) enterBackward() {
	e, v, n := p.e, p.view(), p.n
	v.dy = cut(e.mem.gradients[e.plan.values[n.out].root], e.plan.values[n.out].elements(p.batch))
	for j, in := range n.in {
		p.unit.node.dx[j] = cut(p.unit.sinks[j].buf, e.plan.values[in].elements(p.batch))
	}
	if v.grads = e.back.grad.views; p.fixed {
		v.grads = nil
	}
	v.mayPostpone, v.postponed = p.unit.pending && n.postpones() && e.back.share != nil, false
}

// over makes the rows those of a value: its positions if it has a variable length.
func (p *pass) over(of *planValue) {
	e, v := p.e, p.view()
	v.room, v.batch, v.draws, v.nth, v.losses, v.err = &e.mem.room, p.batch, p.draws, p.nth, p.net.layerLoss, &e.step.err
	v.values, v.bf16, v.buffers = p.params.values, p.params.bf16, p.params.buffers
	if v.engine, v.share = e.eng, nil; e.back != nil {
		v.share, v.shared = e.back.share, e.back.shared
	}
	if v.bounds = p.batch.Rows; of.Variable {
		v.bounds = e.part.bounds[of.feature][:len(p.batch.Rows)]
		for i, r := range p.batch.Rows {
			v.bounds[i] = p.batch.Inputs[of.feature].Offsets[r]
		}
	}
	v.rows = v.bounds[len(v.bounds)-1]
}

// activation returns value v, or nil if it is unsaved.
func (p *pass) activation(v int, unsaved saved) []float32 {
	value := &p.e.plan.values[v]
	buf := p.e.mem.acts[value.root]
	if again := p.e.mem.recomputed[value.root]; p.back && again != nil {
		buf = again
	}
	if unsaved != savesNothing {
		return nil
	}
	return cut(buf, value.elements(p.batch))
}

// cut returns the first n elements of a buffer, or nil for a value that has no such memory.
func cut(buf []float32, n int) []float32 {
	if buf == nil || cap(buf) < n {
		return nil
	}
	return buf[:n]
}
