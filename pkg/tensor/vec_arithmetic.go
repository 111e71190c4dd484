package tensor

import "unsafe"

// Add sets dst to a + b. dst may be a or b.
func (e *Engine) Add(dst, a, b []float32) {
	need2("Add", len(dst), len(a), len(b))
	inPlace("Add", dst, a[:len(dst)], b[:len(dst)])
	e.args(dst, a, b)
	e.each(e.k.opAdd)
}

// Sub sets dst to a - b. dst may be a or b.
func (e *Engine) Sub(dst, a, b []float32) {
	need2("Sub", len(dst), len(a), len(b))
	inPlace("Sub", dst, a[:len(dst)], b[:len(dst)])
	e.args(dst, a, b)
	e.each(e.k.opSub)
}

// Mul sets dst to a * b. dst may be a or b.
func (e *Engine) Mul(dst, a, b []float32) {
	need2("Mul", len(dst), len(a), len(b))
	inPlace("Mul", dst, a[:len(dst)], b[:len(dst)])
	e.args(dst, a, b)
	e.each(e.k.opMul)
}

// Div sets dst to a / b. dst may be a or b.
func (e *Engine) Div(dst, a, b []float32) {
	need2("Div", len(dst), len(a), len(b))
	inPlace("Div", dst, a[:len(dst)], b[:len(dst)])
	e.args(dst, a, b)
	e.each(e.k.opDiv)
}

// Axpy adds alpha*x to dst, with one fused multiply-add per element.
func (e *Engine) Axpy(dst []float32, alpha float32, x []float32) {
	need("Axpy", "x", len(x), len(dst))
	inPlace("Axpy", dst, x[:len(dst)])
	e.args(dst, x, dst).s0 = bits(alpha)
	e.each(e.k.opAxpy)
}

// Scale multiplies dst by alpha.
func (e *Engine) Scale(dst []float32, alpha float32) {
	e.args(dst, dst).s0 = bits(alpha)
	e.each(e.k.opScale)
}

// Fill sets all of dst to v.
func (e *Engine) Fill(dst []float32, v float32) {
	e.args(dst, dst).s0 = bits(v)
	e.each(e.k.opFill)
}

// ClearInt sets all of dst to 0.
func (e *Engine) ClearInt(dst []int32) { e.Fill(floats(dst), 0) }

// Copy sets dst to x.
func (e *Engine) Copy(dst, x []float32) {
	need("Copy", "x", len(x), len(dst))
	inPlace("Copy", dst, x[:len(dst)])
	if start(dst) != start(x) {
		e.args(dst, x)
		e.each(e.k.opCopy)
	}
}

// AddInt adds q to dst.
func (e *Engine) AddInt(dst, q []int32) {
	need("AddInt", "q", len(q), len(dst))
	d, x := floats(dst), floats(q[:len(dst)])
	inPlace("AddInt", d, x)
	e.args(d, d, x)
	e.each(e.k.opAddInt)
}

// add adds x to dst.
func (w *worker) add(dst, x []float32) {
	v := w.resetVec(len(dst))
	v.p, v.x, v.y = start(dst), start(dst), start(x)
	w.k.opAdd(v)
}

// floats reinterprets the memory of q as float32 values, without converting them. This lets integers be passed to
// functions that take float32 slices.
func floats(q []int32) []float32 {
	return unsafe.Slice((*float32)(unsafe.Pointer(unsafe.SliceData(q))), len(q))
}

// integers reinterprets the memory of f as int32 values, without converting them.
func integers(f []float32) []int32 { return unsafe.Slice((*int32)(start(f)), len(f)) }
