package nn

import "math"

// Network is one of a recipe's networks during a step.
type Network struct {
	s                   *Step
	number              int
	forwards, backwards int  // number of calls in this step
	spent               bool // a backward pass has destroyed what the last forward pass kept
	pass                Pass
	loss                LossPass
	metric              metricPass
	layerLoss           []float32 // losses from layers, per record; nil without
	part                layerPart // the layers that the last forward pass ran
}

func (n *Network) plan() *planNetwork { return &n.s.t.plan.nets[n.number] }

// Forward applies the network to x, which holds as many inputs as the step has rows, or
// to the tokens of the batch. It returns the output that the loss reads. x must not
// change before the last Backward.
func (n *Network) Forward(x []float32) []float32 {
	net, s := n.plan(), n.s
	rows := s.Rows()
	out := s.t.activation(net.logits, rows)
	switch {
	case n.forwards == net.passes():
		s.fail("network %d runs forward more often than NetworkSpec.Passes, %d", n.number, net.passes())
		return out
	case net.Input.Tokens == 0 && len(x) != rows*size(net.Input.Shape):
		s.fail("network %d got %d numbers, but %d records of %s have %d", n.number, len(x), rows,
			shapeString(net.Input.Shape), rows*size(net.Input.Shape))
		return out
	}
	n.pass = Pass{t: s.t, net: n, batch: s.batch, rows: rows, train: s.train, draws: true, w: s.t.w, nth: n.forwards}
	if !s.train {
		n.pass.w = s.t.final()
	}
	n.forwards++
	s.t.acts[net.input] = x
	n.spent = false
	clear(n.layerLoss)
	n.run(x, s.t.plan.whole && net == s.t.plan.judged())
	return out
}

// apply runs the given part of the layers, starting at a node. If whole is false, it
// skips an activation that is part of the loss.
func (n *Network) apply(from int, whole bool, part layerPart) {
	net, t := n.plan(), n.s.t
	for i := from; i < net.to; i++ {
		node := &t.plan.nodes[i]
		if node.Alias || n.idle(node) || !whole && node.out == net.output && net.logits != net.output {
			continue
		}
		if part != allLayers && t.plan.fixed[i] != (part == fixedLayers) {
			continue
		}
		n.pass.n, n.pass.unit = node, &t.units[i]
		node.Layer.Forward(&n.pass)
	}
}

// idle reports whether a layer has nothing to do. In a step without records only the
// layers that exchange words with other ranks run.
func (n *Network) idle(node *planNode) bool { return n.pass.rows == 0 && node.shared == 0 }

// Loss compares the output with y, which holds one target per record, by the job's loss.
// It adds the result to the loss of the network and, in training, leaves the gradient
// with respect to the output for Backward. Only the last network of a recipe has a loss.
func (n *Network) Loss(y Targets) { n.LossFor(n, y) }

// LossFor works like Loss, but adds the result to the loss of another network.
func (n *Network) LossFor(of *Network, y Targets) {
	if n.number != len(n.s.nets)-1 {
		n.s.fail("network %d has a loss, but the job's loss reads the output of the last network, %d", n.number, len(n.s.nets)-1)
		return
	}
	if n.s.Rows() == 0 {
		return
	}
	n.compute(y)
	for i, lane := range n.s.batch.Lanes {
		n.tally(n.s.sums[lane*n.s.t.layout.tally:][:n.s.t.layout.tally], i, of)
		if n.s.t.ranking.lanes != nil {
			n.rank(lane, i)
		}
	}
}

// Losses returns the losses of the rows, without weights, from the last Loss.
func (n *Network) Losses() []float32 { return n.loss.Loss }

// LayerLosses returns what layers added to the loss of every record in the last Forward,
// or nil if no layer does so.
func (n *Network) LayerLosses() []float32 { return n.layerLoss }

// Gradient returns the gradient with respect to the output, which Loss or the recipe
// writes. It is nil if nothing needs it.
func (n *Network) Gradient() []float32 { return n.s.t.gradient(n.plan().logits, n.s.Rows()) }

// InputGradient returns the gradient with respect to the input that Backward or
// BackwardInput computed, for networks with NetworkSpec.InputGradient.
func (n *Network) InputGradient() []float32 { return n.s.t.gradient(n.plan().input, n.s.Rows()) }

// Backward propagates the gradient with respect to the output back through the last
// Forward, and adds to the gradients of the parameters. In evaluations it does nothing.
func (n *Network) Backward() {
	if n.backwards++; n.backwards > n.plan().passes() {
		n.s.fail("network %d runs backward more often than NetworkSpec.Passes, %d", n.number, n.plan().passes())
		return
	}
	if n.s.train && !n.s.Updates(n.number) {
		n.s.fail("network %d runs backward in a step that does not update it", n.number)
		return
	}
	n.backward(true)
}

// BackwardInput works like Backward, but computes only InputGradient and leaves the
// gradients of the parameters unchanged.
func (n *Network) BackwardInput() { n.backward(false) }

func (n *Network) backward(params bool) {
	net, t := n.plan(), n.s.t
	if !n.s.train || t.dacts[t.plan.values[net.logits].root] == nil {
		return
	}
	if t.watch != nil {
		t.watch(true)
		defer t.watch(false)
	}
	if n.spent {
		clear(n.layerLoss)
		n.apply(net.from, false, n.part)
	}
	n.pass.fixed, n.spent = !params, false
	for i := net.to - 1; i >= net.from; i-- {
		if node := &t.plan.nodes[i]; !node.Alias && !n.idle(node) && t.plan.backward(i) {
			n.pass.n, n.pass.unit = node, &t.units[i]
			node.Layer.Backward(&n.pass)
			n.spent = n.spent || node.Spends
			t.addInputs(node, &t.units[i], n.pass.rows)
		}
		if t.units[i].pending {
			continue // also on a rank without records: all announce a bucket between the same exchanges
		}
		t.CatchUp()
		if params {
			n.s.announce(n.number, i)
		}
	}
}

// compute computes the loss of every row and, in training, its weighted gradient.
func (n *Network) compute(y Targets) {
	t, b := n.s.t, n.s.batch
	logits := n.plan().logits
	loss := t.plan.loss
	rows := n.pass.rows * loss.Rows()
	p := &n.loss
	*p = LossPass{Pass: &n.pass, X: t.activation(logits, n.pass.rows), Classes: y.Classes, Y: y.Y, Shares: y.Shares, Others: y.Others,
		Loss: t.rowLoss[:rows], Weight: t.rowWeight[:rows], Counts: t.rowCounts[:rows]}
	if n.s.train {
		p.DX = n.Gradient()
	}
	for r := range p.Weight {
		p.Weight[r] = 1
		if b.Weights != nil {
			p.Weight[r] = b.Weights[r/loss.Rows()]
		}
	}
	copy(p.Counts, p.Weight)
	p.Scratch, p.Work = t.lossScratch[:len(p.X)], t.lossWork
	loss.Compute(p)
	cols := len(p.DX) / max(rows, 1)
	for r, w := range p.Weight {
		if w != 1 && p.DX != nil {
			t.eng.Scale(p.DX[r*cols:][:cols], w)
		}
	}
}

// rank adds the records of local lane i, which tally has looked at, to the ranking.
func (n *Network) rank(lane, i int) {
	from, to := n.pass.Lane(i)
	most, rows := math.MaxInt, n.s.t.plan.loss.Rows()
	if n.s.train {
		most = rankedInTraining
	}
	n.s.t.ranking.add(lane, most, &n.metric, from*rows, to*rows)
}

// tally adds the records of local lane i to sums, one by one, so that the result does not
// depend on how a lane is cut into batches.
func (n *Network) tally(sums []float64, i int, of *Network) {
	from, to := n.pass.Lane(i)
	loss, count := n.s.t.plan.loss, n.s.t.plan.terms()
	at := 1 + 2*of.number
	for r := from * loss.Rows(); r < to*loss.Rows(); r++ {
		w := float64(n.loss.Weight[r])
		sums[at] += float64(w * float64(n.loss.Loss[r]))
		sums[at+1] += float64(w * count)
	}
	if of.layerLoss != nil {
		for r := from; r < to; r++ {
			sums[at] += float64(float64(n.pass.Weight(r)) * float64(of.layerLoss[r]))
		}
	}
	counts := n.s.t.confusion != nil && !n.s.train
	if len(n.s.t.plan.metrics) == 0 && !counts {
		return
	}
	x := n.loss.X
	m := &n.metric
	*m = metricPass{x: x, out: x, cols: len(x) / max(len(n.loss.Loss), 1), classes: n.loss.Classes,
		y: n.loss.Y, weight: n.loss.Counts, loss: n.loss.Loss}
	if n.s.t.plan.whole {
		m.out = n.s.t.activation(n.plan().output, n.pass.rows)
	}
	for j, metric := range n.s.t.plan.metrics {
		metric.add(sums[n.s.t.layout.metric[j]:][:metric.sums()], m, from*loss.Rows(), to*loss.Rows())
	}
	if counts {
		n.s.t.confusion.add(m, from*loss.Rows(), to*loss.Rows())
	}
}
