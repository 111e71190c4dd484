package tensor

// Act is an activation function.
type Act int

// These are the supported activations. By default, LeakyReLU has a slope of 0.01 and ELU an alpha of 1. GELU is the
// exact form, x times the standard normal CDF, and GELUTanh is its tanh approximation. ReLU6 is min(6, max(0, x)), and
// HardSwish is x*ReLU6(x + 3)/6.
const (
	ActNone Act = iota
	ActReLU
	ActSigmoid
	ActTanh
	ActLeakyReLU
	ActELU
	ActGELU
	ActSiLU
	ActSoftplus
	ActReLU6
	ActHardSwish
	ActGELUTanh

	actCount
)

// slope returns the default negative slope of LeakyReLU. For other activations it returns 1, the default alpha of ELU.
func (a Act) slope() float32 {
	if a == ActLeakyReLU {
		return 0.01
	}
	return 1
}

// check panics unless the activation exists.
func (a Act) check(op string) {
	if a < ActNone || a >= actCount {
		fail(op, "there is no activation %d", int(a))
	}
}

// ReadsX reports whether the derivative of the activation is computed from its input x instead of its output y.
func (a Act) ReadsX() bool {
	return a == ActGELU || a == ActSiLU || a == ActSoftplus || a == ActHardSwish || a == ActGELUTanh
}

// ActForward sets y to act(x). y may be x.
func (e *Engine) ActForward(y, x []float32, act Act) { e.ActForwardSlope(y, x, act, act.slope()) }

// ActForwardSlope is like ActForward, but takes a parameter: slope is the negative slope of LeakyReLU, or the alpha of
// ELU. Other activations ignore it.
func (e *Engine) ActForwardSlope(y, x []float32, act Act, slope float32) {
	need("ActForward", "x", len(x), len(y))
	inPlace("ActForward", y, x[:len(y)])
	op := e.k.actForward(act)
	if op == nil {
		act.check("ActForward")
		copy(y, x)
		return
	}
	e.args(y, x).s0 = bits(slope)
	e.each(op)
}

// ActBackward sets dx to dy times the derivative of act, where y = act(x). It reads only
// x if act.ReadsX, otherwise only y; the other slice may be nil. dx may be dy.
func (e *Engine) ActBackward(dx, dy, x, y []float32, act Act) {
	e.ActBackwardSlope(dx, dy, x, y, act, act.slope())
}

// ActBackwardSlope is like ActBackward, but takes the slope that was passed to ActForwardSlope. For ELU, slope must not
// be negative.
func (e *Engine) ActBackwardSlope(dx, dy, x, y []float32, act Act, slope float32) {
	need("ActBackward", "dy", len(dy), len(dx))
	inPlace("ActBackward", dx, dy[:len(dx)])
	op := e.k.actBackward(act)
	if op == nil {
		act.check("ActBackward")
		copy(dx, dy)
		return
	}
	from := y
	if act.ReadsX() {
		from = x
	}
	need("ActBackward", "x or y", len(from), len(dx))
	inPlace("ActBackward", dx, from[:len(dx)])
	e.args(dx, dy, from).s0 = bits(slope)
	e.each(op)
}

// actForward sets y to act(x), on the calling thread.
func (w *worker) actForward(y, x []float32, act Act) {
	v := w.resetVec(len(y))
	v.p, v.x, v.s0 = start(y), start(x), bits(act.slope())
	w.k.actForward(act)(v)
}

// actBackward backpropagates dy through act in place, on the calling thread. y is the output of the activation, or its
// input if act.ReadsX is true.
func (w *worker) actBackward(dy, y []float32, act Act) {
	v := w.resetVec(len(dy))
	v.p, v.x, v.y, v.s0 = start(dy), start(dy), start(y), bits(act.slope())
	w.k.actBackward(act)(v)
}

func (k *kernels) actForward(act Act) func(*vector) {
	switch act {
	case ActReLU:
		return k.opReLU
	case ActSigmoid:
		return k.opSigmoid
	case ActTanh:
		return k.opTanh
	case ActLeakyReLU:
		return k.opLeaky
	case ActELU:
		return k.opELU
	case ActGELU:
		return k.opGELU
	case ActSiLU:
		return k.opSiLU
	case ActSoftplus:
		return k.opSoftplus
	case ActReLU6:
		return k.opReLU6
	case ActHardSwish:
		return k.opHardSwish
	case ActGELUTanh:
		return k.opGELUTanh
	}
	return nil
}

func (k *kernels) actBackward(act Act) func(*vector) {
	switch act {
	case ActReLU:
		return k.opReLUBack
	case ActSigmoid:
		return k.opSigmoidBack
	case ActTanh:
		return k.opTanhBack
	case ActLeakyReLU:
		return k.opLeakyBack
	case ActELU:
		return k.opELUBack
	case ActGELU:
		return k.opGELUBack
	case ActSiLU:
		return k.opSiLUBack
	case ActSoftplus:
		return k.opSoftplusBack
	case ActReLU6:
		return k.opReLU6Back
	case ActHardSwish:
		return k.opHardSwishBack
	case ActGELUTanh:
		return k.opGELUTanhBack
	}
	return nil
}
