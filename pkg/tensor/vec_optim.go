package tensor

// StateFloor is the usual value of the field Floor in the steps of the optimizers. An optimizer stores 0 in its state
// instead of any number whose magnitude is below Floor. The current update still uses that number. A Floor of 0 keeps all
// numbers.
//
// Without a floor, the momentum of a weight that gets no gradient, as behind a dead ReLU, decays into the subnormal range.
// It stays there, because 0.9 times the smallest numbers rounds back to them. Intel's processors compute with subnormal
// numbers in microcode, which slows down every later step. The floor lies well above that range, so that the product of
// the momentum and a learning rate is normal too.
const StateFloor = 0x1p-110

// Flush sets the elements of x to 0 whose magnitude is below floor.
func (e *Engine) Flush(x []float32, floor float32) {
	e.args(x, x).s9 = bits(floor)
	e.each(e.k.opFlush)
}

// SGDStep holds the hyperparameters for one update of stochastic gradient descent:
//
//	g += Decay*w
//	v  = Momentum*v + g
//	w -= LR*v            (Nesterov: LR*(g + Momentum*v))
//
// Every product and every sum is rounded separately.
type SGDStep struct {
	LR, Momentum, Decay float32
	Nesterov            bool
	Floor               float32 // See StateFloor.
}

// SGD updates the weights w and the momentum buffer v from the gradient g. It does not modify g, and ignores v if
// Momentum is 0.
func (e *Engine) SGD(w, v, g []float32, s SGDStep) {
	need("SGD", "g", len(g), len(w))
	apart("SGD", w, g)
	op := e.k.opSGD
	a := e.args(w, w, g)
	a.s0, a.s1, a.s2 = bits(s.LR), bits(s.Decay), bits(s.Momentum)
	a.s9 = bits(s.Floor)
	if s.Momentum != 0 {
		need("SGD", "v", len(v), len(w))
		apart("SGD", v[:len(w)], w, g)
		a.z, a.q = start(v), start(v)
		op = e.k.opMomentum
		if s.Nesterov {
			op = e.k.opNesterov
		}
	}
	e.each(op)
}

// AdamStep holds the coefficients for one update of Adam:
//
//	g += Decay*w
//	m  = Beta1*m + Rest1*g
//	v  = Beta2*v + Rest2*g²
//	w  = Shrink*w - Step*m / (sqrt(v)*Root + Epsilon)
//
// The caller applies the bias correction for step t, by setting Step = LR/(1-Beta1^t) and Root = 1/sqrt(1-Beta2^t).
// Shrink is 1 for Adam, and 1 - LR*decay for AdamW.
type AdamStep struct {
	Decay, Beta1, Rest1, Beta2, Rest2, Shrink, Step, Root, Epsilon float32
	Floor                                                          float32 // See StateFloor.
}

// Adam updates the weights w and the moment estimates m and v from the gradient g. It does not modify g.
func (e *Engine) Adam(w, m, v, g []float32, s AdamStep) {
	need2("Adam", len(w), len(m), len(v))
	need("Adam", "g", len(g), len(w))
	apart("Adam", w, m, v, g)
	apart("Adam", m[:len(w)], v, g)
	apart("Adam", v[:len(w)], g)
	a := e.args(w, w, g, m, v)
	a.q, a.r = start(m), start(v)
	s.set(a)
	e.each(e.k.opAdam)
}

// set stores the coefficients in the arguments of the kernel opAdam.
func (s *AdamStep) set(a *vector) {
	a.s0, a.s1, a.s2, a.s3, a.s4 = bits(s.Decay), bits(s.Beta1), bits(s.Rest1), bits(s.Beta2), bits(s.Rest2)
	a.s5, a.s6, a.s7, a.s8 = bits(s.Shrink), bits(s.Step), bits(s.Root), bits(s.Epsilon)
	a.s9 = bits(s.Floor)
}

// RMSPropStep holds the coefficients for one update of RMSprop. With Rho and Rest set to 1, it describes an update of
// Adagrad. Below, w is the weight, g is its gradient, and v, mean and m are the optimizer's state:
//
//	g += Decay*w
//	v    = Rho*v + Rest*g²
//	mean = Rho*mean + Rest*g        if Centred, otherwise 0
//	m    = Momentum*m + g / (sqrt(max(v + Initial - mean², 0)) + Epsilon)
//	w -= LR*m
type RMSPropStep struct {
	LR, Decay, Rho, Rest, Epsilon, Initial, Momentum float32
	Centred                                          bool
	Floor                                            float32 // See StateFloor.
}

// RMSProp updates the weights w and the squared-gradient average v from the gradient g. It also updates mean if
// s.Centred is set, and m if s.Momentum is positive. It does not modify g.
func (e *Engine) RMSProp(w, v, mean, m, g []float32, s RMSPropStep) {
	need2("RMSProp", len(w), len(v), len(g))
	mean = optionalSlot("RMSProp", "mean", mean, len(w), s.Centred)
	m = optionalSlot("RMSProp", "m", m, len(w), s.Momentum > 0)
	separate("RMSProp", w, v[:len(w)], mean, m, g)

	a := e.args(w, w, g, v, mean)
	a.a = start(m)
	a.s0, a.s1 = bits(s.LR), bits(s.Decay)
	a.s2, a.s3 = bits(s.Rho), bits(s.Rest)
	a.s4, a.s5 = bits(s.Epsilon), bits(s.Initial)
	a.s6, a.s9 = bits(s.Momentum), bits(s.Floor)

	switch {
	case s.Centred && s.Momentum > 0:
		e.each(e.k.opRMSPropCM)
	case s.Centred:
		e.each(e.k.opRMSPropC)
	case s.Momentum > 0:
		e.each(e.k.opRMSPropM)
	default:
		e.each(e.k.opRMSProp)
	}
}

// optionalSlot returns the first n elements of an optimizer's state, or nil if the step does not use it.
func optionalSlot(op, name string, slot []float32, n int, used bool) []float32 {
	if !used {
		return nil
	}
	need(op, name, len(slot), n)
	return slot[:n]
}

// AdadeltaStep holds the coefficients for one update of Adadelta. Below, w is the weight and g is its gradient. v and u
// are the running averages of the squared gradient and of the squared update:
//
//	g += Decay*w
//	v  = Rho*v + Rest*g²
//	d  = g * sqrt((u + Epsilon) / (v + Epsilon))
//	u  = Rho*u + Rest*d²
//	w -= LR*d
type AdadeltaStep struct {
	LR, Decay, Rho, Rest, Epsilon float32
	Floor                         float32 // See StateFloor.
}

// Adadelta updates the weights w and the running averages v and u from the gradient g. It does not modify g.
func (e *Engine) Adadelta(w, v, u, g []float32, s AdadeltaStep) {
	need2("Adadelta", len(w), len(v), len(u))
	need("Adadelta", "g", len(g), len(w))
	separate("Adadelta", w, v[:len(w)], u[:len(w)], g)

	a := e.args(w, w, g, v, u)
	a.s0, a.s1 = bits(s.LR), bits(s.Decay)
	a.s2, a.s3 = bits(s.Rho), bits(s.Rest)
	a.s4, a.s9 = bits(s.Epsilon), bits(s.Floor)
	e.each(e.k.opAdadelta)
}
