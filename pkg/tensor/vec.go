package tensor

import (
	"math"
	"slices"
	"unsafe"
)

// eachJob runs an elementwise kernel over pieces of its arguments.
type eachJob struct {
	op   func(*vector)
	v    vector // of all elements
	step int
}

// each runs a kernel over v.n elements. The kernel must not reduce, and must read neither
// pairs nor the index.
func (e *Engine) each(op func(*vector)) {
	j := &e.eachJob
	parts := threadsFor(j.v.n, e.k.eachPart, e.threads)
	j.op = op
	j.step = (j.v.n/parts + 15) / 16 * 16
	if parts == 1 {
		j.step = max(j.v.n, 1)
	}
	e.pool.run(j, (j.v.n+j.step-1)/max(j.step, 1))
	j.op, j.v = nil, vector{}
}

func (j *eachJob) part(w *worker, i int) {
	v := &w.v
	from := i * j.step
	*v = j.v
	v.n = min(j.step, j.v.n-from)
	v.masks = w.k.masks
	for _, p := range v.pointers() {
		if *p != nil {
			*p = unsafe.Add(*p, 4*from)
		}
	}
	j.op(v)
}

// pointers lists the arguments that are in memory.
func (v *vector) pointers() [9]*unsafe.Pointer {
	return [...]*unsafe.Pointer{&v.x, &v.y, &v.z, &v.u, &v.a, &v.b, &v.p, &v.q, &v.r}
}

// args sets the arguments for the next call of each: an output and inputs.
func (e *Engine) args(p, x []float32, more ...[]float32) *vector {
	v := &e.eachJob.v
	v.n, v.p, v.x = len(p), start(p), start(x)
	for i, s := range more {
		*[]*unsafe.Pointer{&v.y, &v.z, &v.u}[i] = start(s)
	}
	return v
}

func start[T any](s []T) unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(s)) }

// bits converts a scalar to the form that kernels take.
func bits(x float32) uint64 { return uint64(math.Float32bits(x)) }

// resetVec resets the worker's vector for a kernel over n elements.
func (w *worker) resetVec(n int) *vector {
	w.v.n, w.v.masks = n, w.k.masks
	return &w.v
}

// A tile of short rows is computed stage by stage. It has at most this many rows and, unless it is a single row, elements.
const (
	tileRows     = 32
	tileElements = 3072
)

// tileHeight returns the rows of a tile whose rows have n elements.
func tileHeight(n int) int {
	if n*tileRows <= tileElements { // a division takes as long as a short row
		return tileRows
	}
	return max(tileElements/n, 1)
}

// resetTile resets the worker's vectorTile for a kernel over rows of n elements. Those of all inputs
// lie step elements apart.
func (w *worker) resetTile(rows, n, step int) *vectorTile {
	t, bytes := &w.vt, uintptr(4*step)
	t.rows, t.n, t.growth, t.masks = rows, n, 0, w.k.masks
	t.xStep, t.yStep, t.zStep, t.uStep = bytes, bytes, bytes, bytes
	return t
}

// moved is unsafe.Add, for generated files that lack the import.
func moved(p unsafe.Pointer, bytes uintptr) unsafe.Pointer { return unsafe.Add(p, bytes) }

// sum32 returns the sum of x, in 16 strided partial sums.
func (w *worker) sum32(x []float32) float32 {
	v := w.resetVec(len(x))
	v.x, v.part0 = start(x), [sums]float32{}
	w.k.opSum(v)
	return tree(&v.part0)
}

// greatest returns the greatest element of x, -Inf if x is empty.
func (w *worker) greatest(x []float32) float32 {
	v := w.resetVec(len(x))
	v.x, v.part0 = start(x), lowestParts()
	w.k.opMax(v)
	return greatestPart(&v.part0)
}

// lowestParts returns the partial results from which opMax starts.
func lowestParts() (p [sums]float32) {
	for i := range p {
		p[i] = -inf32
	}
	return p
}

// greatestPart returns the greatest partial result of a kernel. It compares their bits, because max is several times
// slower for floats. So a NaN without a sign wins, as the maxima of magnitudes need.
func greatestPart(parts *[sums]float32) float32 {
	p := (*[sums]int32)(unsafe.Pointer(parts))
	top := max(max(p[0], p[1], p[2], p[3]), max(p[4], p[5], p[6], p[7]), max(p[8], p[9], p[10], p[11]), max(p[12], p[13], p[14], p[15]))
	if top < 0 { // negative floats have the opposite order
		top = slices.Min(p[:])
	}
	return math.Float32frombits(uint32(top))
}

// copy sets y to x. Unlike the built-in, it prefetches what follows both.
func (w *worker) copy(y, x []float32) {
	v := w.resetVec(len(y))
	v.p, v.x = start(y), start(x[:len(y)])
	w.k.opCopy(v)
}

// scale sets y to s*x.
func (w *worker) scale(y, x []float32, s float32) {
	v := w.resetVec(len(y))
	v.p, v.x, v.s0 = start(y), start(x), bits(s)
	w.k.opScale(v)
}
