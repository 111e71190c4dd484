package nn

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
	n.score(0, y, of.number, of.layerLoss)
}

// Losses returns the losses of the rows, without weights, from the last Loss.
func (n *Network) Losses() []float32 { return n.loss.Loss }

// LayerLosses returns what layers added to the loss of every record in the last Forward,
// or nil if no layer does so.
func (n *Network) LayerLosses() []float32 { return n.layerLoss }

// terms returns the number of terms in the loss of a row.
func (p *Plan) terms(h *planHead) float64 {
	if p.recipe.PerRecord {
		return 1
	}
	return float64(h.loss.Count())
}
