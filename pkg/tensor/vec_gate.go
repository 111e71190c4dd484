package tensor

// gateRun is the number of elements on which a gated activation runs one kernel after another. They stay in L1 in the
// meantime, so each operand passes through memory only once.
const gateRun = 512

// Gate sets y to act(gate) * x, as in SwiGLU. It is equivalent to ActForward followed by Mul. The derivative of act must
// be one that is computed from its input (see [Act.ReadsX]).
func (e *Engine) Gate(y, gate, x []float32, act Act) {
	checkGate("Gate", y, gate, x, act)
	e.runGate(gateJob{act: act, gate: gate[:len(y)], x: x, y: y})
}

// GateBackward computes the gradients of both inputs of Gate from dy, the gradient of its output. dx may be nil. It is
// equivalent to ActForward and Mul for dx, and to Mul and ActBackward for dgate.
func (e *Engine) GateBackward(dgate, dx, dy, gate, x []float32, act Act) {
	const op = "GateBackward"
	n := len(dgate)
	checkGate(op, dgate, gate, x, act)
	need(op, "dy", len(dy), n)
	apart(op, dgate, dy[:n])
	if dx != nil {
		need(op, "dx", len(dx), n)
		apart(op, dx[:n], dgate, dy[:n], gate[:n], x[:n])
	}
	e.runGate(gateJob{act: act, gate: gate[:n], x: x, dgate: dgate, dx: dx, dy: dy})
}

func checkGate(op string, dst, gate, x []float32, act Act) {
	if !act.ReadsX() {
		fail(op, "activation %d cannot be a gate", int(act))
	}
	need2(op, len(dst), len(gate), len(x))
	apart(op, dst, gate[:len(dst)], x[:len(dst)])
}

// gateJob computes a gated activation if y is set, and otherwise its gradients. Threads divide the elements.
type gateJob struct {
	act           Act
	gate, x, y    []float32
	dgate, dx, dy []float32
	parts         int
}

func (e *Engine) runGate(j gateJob) {
	j.parts = threadsFor(len(j.gate), e.k.eachPart, e.threads)
	e.gateJob = j
	e.pool.run(&e.gateJob, j.parts)
	e.gateJob = gateJob{}
}

func (j *gateJob) part(w *worker, i int) {
	own := interval{0, len(j.gate)}.alignedPiece(i, j.parts, sums)
	for from := own.from; from < own.to; from += gateRun {
		to := min(from+gateRun, own.to)
		gate, x := j.gate[from:to], j.x[from:to]
		if j.y != nil {
			w.gate(j.y[from:to], gate, x, j.act)
			continue
		}

		dgate, dy := j.dgate[from:to], j.dy[from:to]
		w.mul(dgate, dy, x)
		w.actBackward(dgate, gate, j.act)
		if j.dx != nil {
			w.gate(j.dx[from:to], gate, dy, j.act)
		}
	}
}

// gate sets y to act(gate) * x.
func (w *worker) gate(y, gate, x []float32, act Act) {
	w.actForward(y, gate, act)
	w.mul(y, y, x)
}

// mul sets dst to a * b.
func (w *worker) mul(dst, a, b []float32) {
	v := w.resetVec(len(dst))
	v.p, v.x, v.y = start(dst), start(a), start(b)
	w.k.opMul(v)
}
