package tensor

// product is the internal description of a matrix product C = A·B. Element (i, k) of A is a[i*aRow+k*aCol], element (k,
// j) of B is b[k*bRow+j*bCol], and element (i, j) of C is c[i*cRow+j].
//
// # How it is computed
//
// A kernel computes one tile of C in registers, from a panel of A (a few rows) and a panel of B (a few columns).
// worker.multiply chooses how to loop over the tiles. The choice depends on the sizes, on which operands are stored
// transposed, and on the stride of B. The usual path, multiplyBlocks, keeps a block of A in L2:
//
//	for blocks of columns      one packed copy of B each; a single block if A is one block
//	  for blocks of k          the sums continue from C
//	    for blocks of rows     A is transposed or copied, if that pays off
//	      for panels of B      packed, unless B is read in place
//	        for panels of A
//	          one tile of C, in registers
//
// multiplyInPlace uses the same loops, but reads B in place. Tiles with few rows are then wider, and prefetch the next
// rows of B.
//
// multiplyMany is for many rows and a small k, when neither operand is transposed. It keeps a block of B in L2:
//
//	for blocks of columns
//	  for blocks of k
//	    pack the block of B
//	    for panels of A        the panel stays in L1
//	      for panels of B
//	        one tile of C
//
// If k is very small, most of the time goes into writing C. multiplyShallow therefore writes C in long contiguous runs:
// it loops over the panels of A, and makes one kernel call for all panels of a block of B. If k is smaller than the
// number of registers and C is small, multiplyHeld keeps a vector-wide strip of B in registers.
//
// The kernels read the rows of A along k. An A that is stored transposed is therefore repacked, unless it is small or
// read only once (see readsAInPlace). A transposed B is repacked too, or transposed in registers if A has very few rows
// (see multiplyTransposed). If B is much larger than A, the operands are swapped instead, and C is transposed at the
// end (see betterSwapped).
//
// A narrow product transposes nothing, because multiplyNarrow reads both operands along k.
//
// While a kernel computes a tile, it prefetches the data that is needed next.
//
// All tiles of a block have about the same height. For example, 128 rows become 22 tiles of 6 or 5 rows, rather than 21
// tiles of 6 and one of 2. A tile of 2 rows has too few independent sums to hide the latency of the multiply-adds.
type product struct {
	m, n, k    int
	a, b, c    []float32
	aRow, aCol int
	bRow, bCol int
	cRow       int
	load, relu bool
	colBias    []float32
	rowBias    []float32
	// act is the activation that is applied after the product. For a ReLU, act is ActNone and the field relu is set
	// instead, because the kernels apply a ReLU themselves.
	act Act
	// The "to" field is the caller's result matrix if the product is computed in transposed form, with its operands
	// swapped. The result is then computed in c, and transposed into the caller's matrix afterwards.
	to    []float32
	toRow int
	// taps is set only for a convolution. It describes how to read the padded image in b as an im2col matrix, which is
	// the right operand.
	taps     *grid
	image    []float32 // image is the unpadded input of a convolution, and channels is its number of channels.
	channels int
	filters  []float32 // filters holds a convolution's weights A, packed by packFilters.
	banded   bool      // banded means that a convolution may skip its zero padding.
	// packed holds B if it was packed in advance. Each of its panels of columns covers the whole inner dimension.
	packed []float32
	bf16   []uint16 // bf16 is set if B is stored as bfloat16, and then replaces b.
	narrow bool     // narrow means that each element is summed in 16 strided partial sums.
	// far means that A is probably not in this core's caches, so the kernel for products with few columns prefetches
	// it.
	far bool

	split split
}

// stored reports whether B is an ordinary float32 matrix, which kernels can read in place.
func (p *product) stored() bool { return p.taps == nil && p.packed == nil && p.bf16 == nil }

// betterSwapped reports whether computing the transposed product Cᵀ = Bᵀ·Aᵀ is faster.
//
// SIMD vectors run along the rows of C, so a 64 x 10 result wastes less of them when it is computed as 10 x 64.
// Swapping can also replace the transposition of a large B with that of a small A. The gain must outweigh the extra
// pass that transposes C.
func (p *product) betterSwapped(k *kernels) bool {
	if p.load || !p.stored() || p.narrow || p.m <= 2 {
		return false
	}
	now, swapped := p.cost(k), p.swap(nil)
	return swapped.cost(k)+p.m*p.n/transposeCost < now-now/16
}

// swap returns the transposed product Cᵀ = Bᵀ·Aᵀ, which sums in the same order as p. That product writes its result to
// the given scratch buffer, from where it must be transposed into p.c.
func (p *product) swap(spare []float32) product {
	return product{m: p.n, n: p.m, k: p.k, a: p.b, aRow: p.bCol, aCol: p.bRow, b: p.a, bRow: p.aCol, bCol: p.aRow,
		c: spare, cRow: p.m, to: p.c, toRow: p.cRow, relu: p.relu, rowBias: p.colBias, act: p.act}
}

// transposeCost is the estimated number of elements that can be transposed in one CPU cycle. A plain copy is four times
// as fast.
const transposeCost = 3

// cost estimates the number of CPU cycles that p takes. It assumes two vector multiply-adds per cycle, each with a
// latency of four cycles. It adds the cost of packing A and B, which is higher if they must be transposed.
func (p *product) cost(k *kernels) int {
	vecs := (p.n + k.width - 1) / k.width
	if p.n >= transposedColumns && p.transposed(k, p.m) {
		return vecs * p.k * (p.m + transposedRows) / 2
	}
	chains := min(p.m, k.rows) * min(vecs, 2)
	if p.direct(k, p.m) && k.wide != nil {
		chains = p.m * vecs
	}
	sums := p.m * vecs * p.k * 4 / min(chains, 8)
	switch {
	case p.bCol != 1:
		sums += p.n * p.k / transposeCost
	case !p.direct(k, p.m):
		sums += p.n * p.k / (4 * transposeCost)
	}
	if p.aCol != 1 && !p.readsAInPlace(k, p.m, p.k) {
		sums += p.m * p.k / transposeCost
	}
	return sums
}

func (p *product) part(w *worker, i int) {
	i0, i1, j0, j1 := p.split.part(i)
	w.compute(p, i0, i1, j0, j1)
}

func (p *product) activate(w *worker, i0, i1, j0, j1 int) {
	if p.act == ActNone {
		return
	}
	for i := i0; i < i1; i++ {
		row := p.c[i*p.cRow+j0 : i*p.cRow+j1]
		w.actForward(row, row, p.act)
	}
}
