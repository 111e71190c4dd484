package optim

// Muon updates matrices along their orthogonalized Nesterov momentum:
//
//	m  = momentum*m + (1-momentum)*g
//	o  = orthogonalize(momentum*m + (1-momentum)*g)        see Matrix
//	w -= lr*(o*0.2*sqrt(max(rows, columns)) + decay*w)
//
// The factor on o gives the update the root mean square of a typical AdamW update, as in torch.optim.Muon with
// match_rms_adamw.
//
// The caller first computes o by orthogonalizing the result of [Muon.Nesterov], and then calls Update. Neither the
// weights nor the momentum change before Update.
type Muon struct {
	Momentum, Decay float64
	// Others is the optimizer for all parameters that Muon does not update. OthersFactor scales their learning rate.
	Others       Adam
	OthersFactor float64
}

// Slots implements Rule. Muon's only state array is its momentum.
func (Muon) Slots() []string { return []string{"mean"} }

// Moments implements Rule.
func (Muon) Moments() Moments { return Moments{First: -1, Second: -1} }

// Nesterov replaces the gradient u.G with the Nesterov momentum, which is the matrix to orthogonalize. It does not
// change the stored momentum.
func (o Muon) Nesterov(u *Update) {
	old := float64(o.Momentum * o.Momentum)
	u.Engine.Scale(u.G, float32(1-old))
	u.Engine.Axpy(u.G, float32(old), u.Slots[0])
}

// Update implements Rule.
func (o Muon) Update(u *Update) {
	u.Engine.Scale(u.Slots[0], float32(o.Momentum))
	u.Engine.Axpy(u.Slots[0], float32(1-o.Momentum), u.G)
	u.Engine.Flush(u.Slots[0], u.Floor)
	u.Engine.Scale(u.W, 1-float32(u.LR*float32(o.Decay*u.Decay)))
	u.Engine.Axpy(u.W, -u.LR, u.Direction)
}
