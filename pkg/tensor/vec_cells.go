package tensor

import "unsafe"

// Strided is a view of a matrix whose row r starts at X[r*Step]. With a Step of 0, all rows refer to the same memory.
type Strided struct {
	X    []float32
	Step int
}

// From returns a view of s without its first i columns.
func (s Strided) From(i int) Strided { return Strided{X: s.X[min(i, len(s.X)):], Step: s.Step} }

// check panics unless s is long enough for the given number of rows with n elements each.
func (s Strided) check(op, name string, rows, n int) {
	need(op, "shape", min(rows, n, s.Step), 0)
	if rows > 0 && n > 0 {
		need(op, name, len(s.X), (rows-1)*s.Step+n)
	}
}

// checkRows panics unless every argument is long enough for the given number of rows with n elements each.
func checkRows(op string, rows, n int, args ...Strided) {
	for _, s := range args {
		s.check(op, "a row", rows, n)
	}
}

// cellJob runs an elementwise kernel on each row of several strided matrices. Threads divide the rows.
type cellJob struct {
	op func(*vector)
	v  vector // v holds the kernel arguments for row 0.
	// next holds the row stride, in bytes, of each of the kernel's nine operands: x, y, z, u, a, b, p, q and r.
	next  [9]uintptr
	rows  int
	chunk int
}

// cells runs the elementwise kernel op on the given number of rows with n elements each. args holds the kernel's
// operands in the order x, y, z, u, a, b, p, q, r, with a nil X for unused ones. scalar is passed as s0.
func (e *Engine) cells(op func(*vector), rows, n int, scalar float32, args [9]Strided) {
	if rows == 0 || n == 0 {
		return
	}
	j := &e.cellJob
	*j = cellJob{op: op, rows: rows, chunk: rows}
	j.v.n, j.v.s0 = n, bits(scalar)
	fields := j.v.pointers()
	for i, s := range args {
		if s.X != nil {
			*fields[i], j.next[i] = start(s.X), uintptr(4*s.Step)
		}
	}
	if parts := threadsFor(rows*n*max(j.v.operands()/2, 1), e.k.rowPart, min(e.threads, rows)); parts > 1 {
		j.chunk = (rows + parts - 1) / parts
	}
	e.pool.run(j, (rows+j.chunk-1)/j.chunk)
	*j = cellJob{}
}

func (j *cellJob) part(w *worker, i int) {
	w.v = j.v
	w.v.masks = w.k.masks
	fields := w.v.pointers()
	from := i * j.chunk
	for r := range min(j.chunk, j.rows-from) {
		for f, p := range fields {
			switch {
			case *p == nil:
			case r == 0:
				*p = unsafe.Add(*p, uintptr(from)*j.next[f])
			default:
				*p = unsafe.Add(*p, j.next[f])
			}
		}
		j.op(&w.v)
	}
}

// AddStrided adds rows of n elements of x to those of dst.
func (e *Engine) AddStrided(dst, x Strided, rows, n int) {
	checkRows("AddStrided", rows, n, dst, x)
	e.cells(e.k.opAdd, rows, n, 0, [9]Strided{0: dst, 1: x, 6: dst})
}

// LSTMForward computes the elementwise part of one LSTM time step. Each row of the matrices belongs to one sequence of
// the batch, and n is the number of hidden units. The last argument, "before", is the previous cell state. Each row of
// gates holds the pre-activations of i, f, g and o, and is overwritten with their activations:
//
//	i, f, o = sigmoid(…), g = tanh(…)
//	c = f*before + i*g    t = tanh(c)    h = o*t
//
// Every product and every sum is rounded separately.
func (e *Engine) LSTMForward(rows, n int, h, c, t, gates, before Strided) {
	gates.check("LSTMForward", "gates", rows, 4*n)
	checkRows("LSTMForward", rows, n, h, c, t, before)
	e.cells(e.k.opLSTM, rows, n, 0, [9]Strided{gates, gates.From(n), gates.From(2 * n), gates.From(3 * n), before, Strided{}, c, t, h})
}

// LSTMBackward is the backward pass of LSTMForward. It overwrites gates with the gradients of the gate pre-activations.
// On entry, dh and dc are the gradients with respect to h and c. On return, dh is 0, and dc is the gradient with
// respect to the previous cell state.
func (e *Engine) LSTMBackward(rows, n int, gates, dh, dc, before, t Strided) {
	gates.check("LSTMBackward", "gates", rows, 4*n)
	checkRows("LSTMBackward", rows, n, dh, dc, before, t)
	e.cells(e.k.opLSTMBack, rows, n, 0, [9]Strided{gates, gates.From(n), gates.From(2 * n), gates.From(3 * n), before, t, dh, dc, Strided{}})
}

// GRUForward computes the elementwise part of one GRU time step. Each row of the matrices belongs to one sequence of
// the batch, and n is the number of hidden units. The last argument, "before", is the previous hidden state. Each row
// of "gates" holds the three projections of the input, and each row of "hidden" holds the three projections of the
// previous hidden state:
//
//	r, z = sigmoid(gates + hidden)    n = tanh(gates + r*hidden)
//	h = n + z*(before - n)
//
// "gates" is overwritten with the activations r, z and n of these formulas, and "hidden" is left unchanged.
func (e *Engine) GRUForward(rows, n int, h, gates, hidden, before Strided) {
	gates.check("GRUForward", "gates", rows, 3*n)
	hidden.check("GRUForward", "hidden", rows, 3*n)
	checkRows("GRUForward", rows, n, h, before)
	e.cells(e.k.opGRU, rows, n, 0, [9]Strided{gates, gates.From(n), gates.From(2 * n), hidden.From(2 * n), before, Strided{}, hidden, hidden.From(n), h})
}

// GRUBackward is the backward pass of GRUForward. It overwrites the arguments "gates" and "hidden" with their
// gradients. On entry, dh is the gradient with respect to the new hidden state. On return, it is the gradient with
// respect to the previous hidden state.
func (e *Engine) GRUBackward(rows, n int, gates, hidden, dh, before Strided) {
	gates.check("GRUBackward", "gates", rows, 3*n)
	hidden.check("GRUBackward", "hidden", rows, 3*n)
	checkRows("GRUBackward", rows, n, dh, before)
	e.cells(e.k.opGRUBack, rows, n, 0, [9]Strided{gates, gates.From(n), gates.From(2 * n), hidden.From(2 * n), before, Strided{}, hidden, hidden.From(n), dh})
}
