package tensor

import "unsafe"

//go:generate go run -C ../../internal/gen/asmgen . -out ../../../pkg/tensor

// tile holds the arguments of the inner kernel of matrix products, which computes panels
// times rows x vecs*lanes elements of C, below each other or side by side. Distances are in
// bytes. Assembly finds the fields by their order; each has 8 bytes.
type tile struct {
	a       unsafe.Pointer // row 0, k 0
	aRow    uintptr        // from row to row
	aCol    uintptr        // from k to k; 4 is fastest
	b       unsafe.Pointer // k 0; a row has up to eight vectors
	bRow    uintptr        // from k to k
	c       unsafe.Pointer
	cRow    uintptr
	k       int
	panels  int
	aNext   uintptr // aNext, bNext, cNext: from panel to panel
	bNext   uintptr
	cNext   uintptr
	mask    unsafe.Pointer // the existing elements of the last vector; nil: all
	load    int            // not 0: continue the chains in C
	relu    int            // not 0: max(0, x) at the end
	colBias unsafe.Pointer // nil, or one number per column
	rowBias unsafe.Pointer // nil, or one number per row

	colBiasNext, rowBiasNext uintptr

	// What to prefetch during the sums: one row of a panel of B for every 4 steps of k,
	// aheadLeft rows in all.
	aheadAddr unsafe.Pointer
	aheadStep uintptr
	aheadLeft int

	// Only for lanes, where C has integers.
	laneSize unsafe.Pointer // steps of k in each lane
	lanes    int            // number of lanes
	laneMax  unsafe.Pointer // 16 partial maxima per lane
	abs      uint64         // a word without the sign bit
	scale    uint64         // bits of the float32

	// Only for taps that are read from the image. bRow, colBias, panels and load are then
	// ignored. Columns are lines; row k of B begins at b + offsets[k].
	offsets                      unsafe.Pointer // int32, in bytes
	lines                        int
	bLine, cLine                 uintptr // from line to line
	prefetchX, prefetchY         unsafe.Pointer
	prefetchXStep, prefetchYStep uintptr
}

// narrow holds the arguments of the kernel for products with few columns, which reads rows
// of A and of a transposed B: see kernels.narrow. Distances are in bytes.
type narrow struct {
	a, b        unsafe.Pointer
	aRow        uintptr
	bRows       unsafe.Pointer // where each row of B begins, relative to b: int64
	whole       int            // bytes of a row that are whole runs of 16 steps of k
	mask, mask2 unsafe.Pointer // the remaining steps of k, in the first vector and in the one after it; nil: none
	c           unsafe.Pointer
	cRow        uintptr
	bias        unsafe.Pointer // nil, or one number per column
	load, relu  int            // not 0: begin with C; max(0, x) at the end
	panels      int            // groups of rows below each other
	prefetch    uintptr        // from the first row of A to one that is prefetched; with three or four rows, also from the second
}

// across holds the arguments of the inner kernel for convolutions whose vectors lie across
// output channels: a tile has places that follow each other in a line, times channels.
// Distances are in bytes.
type across struct {
	x                            unsafe.Pointer // the first place of the first line; tap k lies offsets[k] after it
	xLine                        uintptr        // from line to line
	gap                          uintptr        // between the first half of the places and the second, which may be in the next line
	next                         uintptr        // from channel to channel of the image; the next one is prefetched
	offsets                      unsafe.Pointer // int32
	w                            unsafe.Pointer // whole vectors of channels for each k
	bias                         unsafe.Pointer // nil, or whole vectors of channels
	k                            int
	c                            unsafe.Pointer
	cRow, cLine                  uintptr // from channel to channel, from line to line
	lines                        int
	channels                     int // the number that exist
	relu                         int // not 0: max(0, x) at the end
	edge                         int // not 0: minus becomes not 0 if a sum is -0
	minus                        int
	left, right                  int            // not 0: of every three steps of k, leave out the first for the first place, the last for the last place
	inner                        int            // not 0: the same for the last place of the first half, and the first place of the second half
	threes                       int            // not 0: taps are groups of three side by side
	prefetchX, prefetchY         unsafe.Pointer // what to prefetch, because it will soon be read or written
	prefetchXStep, prefetchYStep uintptr        // from k to k
}

// weigh holds the arguments of the kernel for the gradient of weights, which continues the
// sums of some taps over the output elements of images, line by line. Distances are in
// bytes.
type weigh struct {
	image    unsafe.Pointer // the place of the first output element; tap i lies offsets[i] after it
	offsets  unsafe.Pointer // one int32 per tap
	line     int            // length of a line of output elements
	lineGap  int            // from the end of a line to the next, in the image
	lines    int            // of an image
	imageGap int            // from the end of an image, after a lineGap, to the next
	images   int
	dy       unsafe.Pointer // one or two vectors per output element
	sums     unsafe.Pointer // one or two vectors per tap
	load     int            // not 0: continue the chains in sums

	// What to prefetch meanwhile.
	ahead     uintptr
	aheadStep int // to the next address, for every 4 output elements
}

// transform holds the arguments of a Winograd transform, which computes M·X·Mᵀ for n tiles X
// of a channel block, first M·X. An element is a chain of fused multiply-adds over the
// coefficients that are not zero, descending, which begins with a product. Distances are in bytes.
type transform struct {
	src, dst         unsafe.Pointer
	srcNext, dstNext int            // from tile to tile
	from, to         unsafe.Pointer // int32: where the elements of a tile lie, row by row
	matrix           *winogradMatrix
	temp             unsafe.Pointer // room for M·X
	n                int
}

// stencil holds the arguments of the kernel for depthwise convolutions. For a channel block it
// computes y[outs[i]] as a chain over k of x[ins[i]+taps[k]] * w[k]. Offsets are int32, in bytes.
type stencil struct {
	x, w, y         unsafe.Pointer
	ins, outs, taps unsafe.Pointer
	groups          int // of stencilGroup chains; at least 1
	k               int
	load            int // not 0: continue the chains in y

	// Before each group, kernels may prefetch that many cache lines at two addresses, which they advance.
	aheadX, aheadY uintptr
	linesX, linesY int
}

// pack holds the arguments of a copy into a panel: n rows of dst. Each copy reads only some
// of the fields.
type pack struct {
	dst, src         unsafe.Pointer
	dstStep, srcStep uintptr
	first, second    int            // taps: bytes from src; panels, turn: first is the number of panels or groups
	mask, mask2      unsafe.Pointer // taps: 8 words each
	rows             unsafe.Pointer // transpose: 8 pointers
	offsets          unsafe.Pointer // taps, gather: one int32 per row, in bytes
	columns          unsafe.Pointer // gather: 8 int32, in bytes
	n                int
	dstNext, srcNext uintptr // turn: to the next 16 columns
	ahead            uintptr // turn: what to prefetch meanwhile, 4 lines for every 8 rows
	aheadStep        int     // to the next address
}

// vector holds the arguments of an elementwise kernel: inputs x to b, outputs p, q, r,
// scalars as bits, and 16 strided partial results for each of up to two reductions. Kernels
// continue from the partial results that are there: element i goes to partial result i mod
// 16.
type vector struct {
	n          int
	x, y, z, u unsafe.Pointer
	a, b       unsafe.Pointer
	p, q, r    unsafe.Pointer
	masks      *[17]unsafe.Pointer
	s0, s1, s2 uint64
	s3, s4, s5 uint64
	s6, s7, s8 uint64

	part0, part1 [16]float32
}

// vectorTile holds the arguments of an elementwise kernel that runs over several rows, at least one. A chain of
// such kernels works on a tile that stays in L1, and each row costs a few instructions instead of a call.
type vectorTile struct {
	vector // of the first row
	rows   int
	growth int // of n, from row to row

	// The bytes from row to row. Where they are 0, all rows share an input.
	xStep, yStep, zStep, uStep, pStep uintptr
	// Arrays with a number for each row: the scalars s0 and s1, and the result of the reduction.
	ofRow0, ofRow1, totals unsafe.Pointer
}

// wideTile is a kernel for tiles of vecs vectors.
type wideTile struct {
	vecs int
	run  func(*tile)
}

// kernels is one implementation of the inner loops. available lists those that this machine
// can run, slowest first. Tests run all of them.
type kernels struct {
	name string
	// width is the number of float32 in a vector, rows the largest number of rows in a
	// tile. Panels of B have one vector or two.
	width, rows int

	// tile[v-1][r-1] computes tiles of r rows and v vectors in float32. lane does so for
	// each lane separately, scales and rounds the results, and adds the integers to C.
	tile, lane [2][]func(*tile)

	// wide[r-1] computes tiles of r rows, widest first, from a B that is read where it is.
	// All vectors must be whole. It may be nil.
	wide [][]wideTile

	// transposed[r-1] computes 32 columns of r rows from a B whose columns lie bRow apart, over
	// a multiple of width of k. It reads only a, aRow, b, bRow, c, cRow, k and load, and may
	// prefetch as many bytes as it reads of B from aheadAddr on. transposedBF16 does the same
	// for a B of bfloat16, over a multiple of 2*width of k. Both may be nil.
	transposed, transposedBF16 []func(*tile)

	// held[t][n-1] computes panels that are one vector wide, over n steps of k; tile.k is
	// the number of rows here. aCol is 4, and there is neither rowBias nor mask. For t = 1
	// the columns of B lie bRow apart. It may be nil.
	held [2][]func(*tile)

	// narrow[r-1][c-1] computes c columns of panels of r rows as strided sums over k.
	// Kernels with more rows have at most as many columns.
	narrow [][]func(*narrow)

	// direct[r-1] computes tiles of r rows from taps in an image, with 1, 2 or 4 vectors of
	// a line; the last may be missing. It may be nil.
	direct [][]func(*tile)

	// weight continues the sums of taps: weight[v-1][r-1] for r taps and v vectors of
	// output channels, weight[2][r-1] for r groups of three taps side by side and one
	// vector. Lines for the latter have at least two elements.
	weight [3][]func(*weigh)

	// across[v-1][p-1] computes tiles of p places and v vectors of channels. It may be nil.
	across [2][]func(*across)

	// winograd[i] is the transform with winogradMatrices[i].
	winograd  [winogradTransforms]func(*transform)
	depthwise func(*stencil)

	// masks[n] selects the first n elements of a vector, masks8[n] those of the vectors
	// that pack uses.
	masks  *[17]unsafe.Pointer
	masks8 *[17]unsafe.Pointer

	// copy[v-1] copies n rows of v vectors of 8. Missing elements become +0.
	copy [4]func(*pack)
	// panels copies n rows of pack.first panels of B that lie side by side.
	panels func(*pack)
	// transpose sets dst[k][j] = rows[j][k] for 8 columns j.
	transpose func(*pack)
	// turn does what transpose does, for groups of 16 columns whose rows lie srcStep apart.
	// It may be nil.
	turn func(*pack)
	// taps sets dst[k][j] = src[first+offsets[k]+4j] for the columns of mask, the same with
	// second for those of mask2, and +0 for all others.
	taps func(*pack)
	// line[v-1] sets dst[k][j] = src[first+offsets[k]+4j] for v*8 columns.
	line [2]func(*pack)
	// gather sets dst[k][j] = src[offsets[k]+columns[j]].
	gather func(*pack)

	vectors
	// sum64 adds n runs of 16 float32 in x to 16 float64 in p. squares64 adds their
	// squares.
	sum64, squares64 func(*vector)
	// columns adds rows of x to n elements of p, columnProducts the rounded products of
	// rows of x and y. There are s1 rows, at least one, which lie s0 bytes apart.
	columns, columnProducts func(*vector)
	// philox writes the words of n times 8 blocks: see Engine.words.
	philox func(*vector)

	int8 *int8Kernels

	// peak runs n rounds of 24 fused multiply-adds of vectors.
	peak func(*pack)

	limits
}

// panel returns the number of columns of a panel of B.
func (k *kernels) panel() int { return 2 * k.width }
