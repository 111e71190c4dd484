package tensor

import (
	"math"
	"slices"
	"unsafe"
)

// eachJob runs an elementwise kernel in parallel. Threads divide the elements.
type eachJob struct {
	op   func(*vector)
	v    vector // v holds the kernel arguments for the whole range.
	step int
}

// each runs the elementwise kernel op in parallel. The caller must first set its arguments by calling e.args. Each
// thread sees only its own range of elements. The kernel therefore must not compute a reduction, read elements in
// pairs, or use the index of an element.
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

// pointers returns the addresses of all input and output pointers in v.
func (v *vector) pointers() [9]*unsafe.Pointer {
	return [...]*unsafe.Pointer{&v.x, &v.y, &v.z, &v.u, &v.a, &v.b, &v.p, &v.q, &v.r}
}

// args sets the operands for the next elementwise kernel that e.each runs. p is the output and x is the first input. Up
// to three further inputs may follow. It returns the kernel arguments, so that the caller can also set scalars.
func (e *Engine) args(p, x []float32, more ...[]float32) *vector {
	v := &e.eachJob.v
	v.n, v.p, v.x = len(p), start(p), start(x)
	for i, s := range more {
		*[]*unsafe.Pointer{&v.y, &v.z, &v.u}[i] = start(s)
	}
	return v
}

func start[T any](s []T) unsafe.Pointer { return unsafe.Pointer(unsafe.SliceData(s)) }

// bits returns the bit pattern of x, which is how scalars are passed to kernels.
func bits(x float32) uint64 { return uint64(math.Float32bits(x)) }

// resetVec prepares the worker's kernel arguments for n elements and returns them. All other fields keep their previous
// values.
func (w *worker) resetVec(n int) *vector {
	w.v.n, w.v.masks = n, w.k.masks
	return &w.v
}

// Operations on short rows run each of their kernels on a tile of several rows at a time. A tile has at most tileRows
// rows. Unless it is a single row, it also has at most tileElements elements.
const (
	tileRows     = 32
	tileElements = 3072
)

// tileHeight returns how many rows of n elements to process as one tile.
func tileHeight(n int) int {
	if n*tileRows <= tileElements { // Skip the division for short rows, because it takes as long as processing a row.
		return tileRows
	}
	return max(tileElements/n, 1)
}

// resetTile prepares the worker's multi-row kernel arguments and returns them. Each row has n elements, and the rows of
// every input are step elements apart.
func (w *worker) resetTile(rows, n, step int) *vectorTile {
	t, bytes := &w.vt, uintptr(4*step)
	t.rows, t.n, t.growth, t.masks = rows, n, 0, w.k.masks
	t.xStep, t.yStep, t.zStep, t.uStep = bytes, bytes, bytes, bytes
	return t
}

// moved wraps unsafe.Add for generated files, which do not import unsafe.
func moved(p unsafe.Pointer, bytes uintptr) unsafe.Pointer { return unsafe.Add(p, bytes) }

// sum32 returns the sum of x. It accumulates in float32, and adds element i to partial sum i mod 16.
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

// lowestParts returns 16 copies of -Inf, the initial partial results for the kernel opMax.
func lowestParts() (p [sums]float32) {
	for i := range p {
		p[i] = -inf32
	}
	return p
}

// greatestPart returns the largest of a kernel's 16 partial results. It compares their bit patterns as integers,
// because the built-in max is several times slower for floats. A NaN with a clear sign bit therefore counts as the
// largest value, which callers that take the maximum of magnitudes rely on.
func greatestPart(parts *[sums]float32) float32 {
	p := (*[sums]int32)(unsafe.Pointer(parts))
	top := max(max(p[0], p[1], p[2], p[3]), max(p[4], p[5], p[6], p[7]), max(p[8], p[9], p[10], p[11]), max(p[12], p[13], p[14], p[15]))
	if top < 0 { // All values are negative, and negative floats sort in the reverse order of their bit patterns.
		top = slices.Min(p[:])
	}
	return math.Float32frombits(uint32(top))
}

// copy copies x to y. Unlike the built-in copy, it also prefetches the memory that follows both slices.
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
