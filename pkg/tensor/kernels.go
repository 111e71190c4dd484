package tensor

import "unsafe"

//go:generate go run -C ../../internal/gen/asmgen . -out ../../../pkg/tensor

// tile holds the arguments of the inner kernel of matrix products. One call computes several tiles of C, which lie
// below or beside each other. A tile has a few rows, and is a few SIMD vectors wide.
//
// All distances are in bytes. The assembly accesses the fields by position, so each must be 8 bytes long.
type tile struct {
	a       unsafe.Pointer // a points to the first element of A.
	aRow    uintptr        // aRow is the distance between rows of A.
	aCol    uintptr        // aCol is the distance between columns of A. 4 is fastest.
	b       unsafe.Pointer // b points to the first row of B, which has up to eight vectors.
	bRow    uintptr        // bRow is the distance between rows of B.
	c       unsafe.Pointer
	cRow    uintptr
	k       int
	panels  int
	aNext   uintptr // aNext, bNext and cNext are the distances from one tile to the next.
	bNext   uintptr
	cNext   uintptr
	mask    unsafe.Pointer // mask selects the valid elements of the last vector. nil means all.
	load    int            // If load is not 0, the sums start from the values in C.
	relu    int            // If relu is not 0, max(0, x) is applied at the end.
	colBias unsafe.Pointer // colBias is nil, or points to one bias per column.
	rowBias unsafe.Pointer // rowBias is nil, or points to one bias per row.

	colBiasNext, rowBiasNext uintptr

	// These fields make the kernel prefetch rows of the right matrix B while it computes, one row for every 4 steps
	// along the inner dimension. aheadAddr is the address of the first row, aheadStep is the distance between rows, and
	// aheadLeft is their number.
	aheadAddr unsafe.Pointer
	aheadStep uintptr
	aheadLeft int

	// The following fields are used only by the kernels that quantize the gradient of each lane (slice of the batch). C
	// then holds integers.
	laneSize unsafe.Pointer // laneSize points to the number of steps of k in each lane.
	lanes    int            // number of lanes
	// laneMax points to 16 partial maxima per lane, in which the kernel tracks the largest magnitude in that lane's
	// gradient.
	laneMax unsafe.Pointer
	abs     uint64 // abs is the mask that clears the sign bit of a float32.
	scale   uint64 // scale is the quantization scale, as float32 bits.

	// The following fields are used only by the convolution kernels that read the image in place. These kernels ignore
	// bRow, colBias, panels and load. Their tiles cover a strip of consecutive output rows, and row k of B starts at b
	// + offsets[k].
	offsets                      unsafe.Pointer // offsets points to int32 byte offsets.
	lines                        int
	bLine, cLine                 uintptr // bLine and cLine are the distances between output rows, in B and in C.
	prefetchX, prefetchY         unsafe.Pointer
	prefetchXStep, prefetchYStep uintptr
}

// narrow holds the arguments of the kernel for products with few columns, kernels.narrow. That kernel reads both A and
// a transposed B along k. All distances are in bytes.
type narrow struct {
	a, b  unsafe.Pointer
	aRow  uintptr
	bRows unsafe.Pointer // bRows points to the int64 offset from b of each stored row of B.
	whole int            // whole is the number of bytes in a row that form complete runs of 16 elements.
	// mask and mask2 select the last elements of a row, if its length is not a multiple of 16. mask applies to the
	// first SIMD vector of that remainder, and mask2 to the second. They are nil if there is no remainder.
	mask, mask2 unsafe.Pointer
	c           unsafe.Pointer
	cRow        uintptr
	bias        unsafe.Pointer // bias is nil, or points to one bias per column.
	load, relu  int            // If load is not 0, the old C is added. If relu is not 0, max(0, x) is applied at the end.
	panels      int            // panels is the number of row panels to compute.
	// prefetch is the distance from the first row of A to a row to prefetch. Kernels with three or four rows also
	// prefetch at that distance from the second row.
	prefetch uintptr
}

// across holds the arguments of the convolution kernel whose SIMD vectors run across the output channels. One tile
// covers some consecutive pixels of an output row, for one or two vectors of channels. All distances are in bytes.
type across struct {
	x     unsafe.Pointer // x is the input position of the first output pixel. Filter tap k reads x + offsets[k].
	xLine uintptr        // xLine is the distance in the input between output rows.
	// gap is the extra distance between the first and second half of a tile's pixels. The second half may lie in the
	// next row.
	gap     uintptr
	next    uintptr        // next is the distance between input channels. It is used to prefetch the next channel.
	offsets unsafe.Pointer // offsets points to one int32 per filter tap.
	// w points to the packed weights. For each filter tap, they hold one or two whole SIMD vectors of output channels.
	w           unsafe.Pointer
	bias        unsafe.Pointer // bias is nil, or points to whole vectors of biases.
	k           int
	c           unsafe.Pointer
	cRow, cLine uintptr // cRow and cLine are the distances between output channels and between output rows.
	lines       int
	channels    int // channels is the number of valid output channels in the vectors.
	relu        int // If relu is not 0, max(0, x) is applied at the end.
	// If edge is not 0, the kernel checks whether any sum ends as -0, because skipping the zero padding may have
	// changed such a sum. It reports one by setting the "minus" field to a nonzero value.
	edge  int
	minus int
	// These two flags make the kernel skip the zero padding for filters of width 3. If the left flag is not 0, the
	// first pixel skips the first tap (filter position) of every three. If the right flag is not 0, the last pixel
	// skips the last tap of every three.
	left, right int
	// If inner is not 0, the tile's first half ends an image row, and its second half starts the next row. The two
	// pixels at that boundary then skip the filter taps that would read the padding.
	inner  int
	threes int // If threes is not 0, the filter taps come in groups of three adjacent columns.
	// prefetchX and prefetchY point to memory that will soon be read and written, which the kernel prefetches.
	prefetchX, prefetchY         unsafe.Pointer
	prefetchXStep, prefetchYStep uintptr // These steps advance the two prefetch addresses as the kernel moves along k.
}

// weigh holds the arguments of the kernel for the weight gradient of a convolution. For a few filter taps, the kernel
// accumulates x*dy over the output pixels of some images, row by row. All distances are in bytes.
type weigh struct {
	image    unsafe.Pointer // image is the input position of the first output pixel. Filter tap i reads image + offsets[i].
	offsets  unsafe.Pointer // offsets points to one int32 per filter tap.
	line     int            // line is the length of an output row.
	lineGap  int            // lineGap is the distance in the input from the end of one row to the start of the next.
	lines    int            // lines is the number of output rows per image.
	imageGap int            // imageGap is the distance to the next image, after the lineGap of the last row.
	images   int
	dy       unsafe.Pointer // dy points to one or two vectors of channels per output pixel.
	sums     unsafe.Pointer // sums points to one or two vectors of channels per filter tap.
	load     int            // If load is not 0, the kernel adds to sums instead of starting from zero.

	// ahead is the first address that the kernel prefetches while it computes.
	ahead     uintptr
	aheadStep int // aheadStep is added to the prefetch address after every 4 output pixels.
}

// transform holds the arguments of a Winograd transform kernel. It computes (M·X)·Mᵀ for n tiles X, each with 16
// interleaved channels. Every sum skips the zero coefficients of M and visits the others in descending order. The first
// term is a plain product, and the rest are fused multiply-adds. All distances are in bytes.
type transform struct {
	src, dst         unsafe.Pointer
	srcNext, dstNext int // srcNext and dstNext are the distances between tiles.
	// from and to point to the int32 offsets of a tile's elements in src and dst, in row-major order.
	from, to unsafe.Pointer
	matrix   *winogradMatrix
	temp     unsafe.Pointer // temp is scratch memory for M·X.
	n        int
}

// stencil holds the arguments of the depthwise convolution kernel. For 16 interleaved channels, the kernel sets
// y[outs[i]] to the sum over k of x[ins[i]+taps[k]] * w[k], using fused multiply-adds. All offsets are int32 and in
// bytes.
type stencil struct {
	x, w, y         unsafe.Pointer
	ins, outs, taps unsafe.Pointer
	groups          int // groups is the number of outputs divided by stencilGroup. It is at least 1.
	k               int
	load            int // If load is not 0, the sums start from the values in y.

	// Before each group of outputs, the kernel may prefetch linesX cache lines at aheadX and linesY cache lines at
	// aheadY. It advances both addresses.
	aheadX, aheadY uintptr
	linesX, linesY int
}

// pack holds the arguments of the kernels that copy or transpose data into a panel. They write n rows of dst. Each
// kernel reads only some of the fields.
type pack struct {
	dst, src         unsafe.Pointer
	dstStep, srcStep uintptr
	// The meaning of these two fields depends on the kernel. For kernels.taps, both are byte offsets from src. For
	// kernels.panels, the first is the number of panels. For kernels.turn, the first is the number of groups of 16
	// rows.
	first, second int
	// mask and mask2 select the columns that kernels.taps loads from the offsets pack.first and pack.second,
	// respectively. Each points to 8 int32 flags.
	mask, mask2 unsafe.Pointer
	rows        unsafe.Pointer // rows points to the 8 source pointers of the transpose kernel.
	offsets     unsafe.Pointer // offsets points to one int32 byte offset per row, for the taps and gather kernels.
	columns     unsafe.Pointer // columns points to 8 int32 byte offsets, for the gather kernel.
	n           int
	// dstNext and srcNext are the distances between the groups of 16 columns that the transposing kernel, kernels.turn,
	// processes.
	dstNext, srcNext uintptr
	// ahead is the address at which the transposing kernel, kernels.turn, prefetches. It prefetches 4 cache lines for
	// every 8 rows.
	ahead     uintptr
	aheadStep int // aheadStep is the increment of the prefetch address.
}

// vector holds the arguments of an elementwise kernel over n elements. The inputs are x, y, z, u, a and b, and the
// outputs are p, q and r. s0 to s8 hold the bits of scalar arguments.
//
// A kernel can also compute up to two reductions. part0 and part1 hold their 16 strided partial results: element i goes
// to partial result i mod 16. Kernels continue from the existing values, so the caller must initialize them.
type vector struct {
	n          int
	x, y, z, u unsafe.Pointer
	a, b       unsafe.Pointer
	p, q, r    unsafe.Pointer
	masks      *[17]unsafe.Pointer
	s0, s1, s2 uint64
	s3, s4, s5 uint64
	s6, s7, s8 uint64
	s9         uint64

	part0, part1 [16]float32
}

// vectorTile holds the arguments of an elementwise kernel that processes one or more rows per call. Each extra row then
// costs a few instructions instead of a function call. Several such kernels run in sequence on a tile of rows that
// stays in L1.
type vectorTile struct {
	vector // The embedded vector holds the arguments for the first row.
	rows   int
	growth int // growth is the number of elements by which each row is longer than the previous one.

	// These are the distances between rows, in bytes. A step of 0 makes all rows share the same input.
	xStep, yStep, zStep, uStep, pStep uintptr
	// These fields point to arrays with one value per row. For each row, the kernel takes its scalar arguments s0 and
	// s1 from ofRow0 and ofRow1, and stores the result of the row's reduction in totals.
	ofRow0, ofRow1, totals unsafe.Pointer
	// upcoming is the address from which the kernels that quantize rows prefetch. They advance it. It need not be valid.
	upcoming uintptr
}

// wideTile is a matrix product kernel together with the width of its tiles, in vectors.
type wideTile struct {
	vecs int
	run  func(*tile)
}

// kernels holds the inner loops for one instruction set. The function available lists the sets that this machine can
// run, and tests run all of them.
type kernels struct {
	name string
	// width is the number of float32 values in a SIMD vector, and rows is the maximum number of rows in a tile. A panel
	// of B is one or two vectors wide.
	width, rows int

	// tile[v-1][r-1] computes float32 tiles of a matrix product that are r rows tall and v vectors wide. The kernels in
	// lane compute the same tiles separately for each lane (slice of the batch), quantize them, and add the integers to
	// C.
	tile, lane [2][]func(*tile)

	// wide[r-1] lists the kernels for tiles of r rows that read B in place, widest first. They do not support partly
	// filled vectors. wide may be nil.
	wide [][]wideTile

	// transposed[r-1] computes r rows and 32 columns of C from a transposed B, whose columns are bRow bytes apart. k
	// must be a multiple of width. The kernel reads only the fields a, aRow, b, bRow, c, cRow, k and load. Starting at
	// aheadAddr, it may prefetch as many bytes as it reads from B.
	//
	// transposedBF16 is the same for a bfloat16 B, and needs k to be a multiple of 2*width. Both may be nil.
	transposed, transposedBF16 []func(*tile)

	// held lists the matrix product kernels that keep a strip of the right matrix B, one SIMD vector wide, in
	// registers. held[0][n-1] keeps n rows of B. held[1][n-1] does the same for a transposed B, whose columns are bRow
	// bytes apart. The slices may be nil.
	//
	// For these kernels, tile.k is the number of rows of the left matrix. They require aCol to be 4, and support
	// neither rowBias nor a column mask.
	held [2][]func(*tile)

	// narrow[r-1][c-1] computes r rows and c columns of C at a time, with 16 strided partial sums along k for each
	// element. A kernel with more rows never supports more columns.
	narrow [][]func(*narrow)

	// direct[r-1] lists the convolution kernels for r output channels that read the image in place. They cover 1, 2 and
	// 4 vectors of an output row, and the last kernel may be missing. direct may be nil.
	direct [][]func(*tile)

	// weight holds the kernels for the weight gradient of a convolution. weight[v-1][r-1] handles r filter taps and v
	// vectors of output channels. weight[2][r-1] handles r groups of three adjacent taps and one vector, and needs
	// output rows of at least two pixels.
	weight [3][]func(*weigh)

	// across[v-1][p-1] computes convolution tiles of p pixels and v vectors of output channels. The slices may be nil.
	across [2][]func(*across)

	// winograd[i] applies the Winograd transform whose matrix is winogradMatrices()[i].
	winograd  [winogradTransforms]func(*transform)
	depthwise func(*stencil)

	// masks[n] selects the first n elements of a SIMD vector. masks8[n] does the same for the 8-element vectors that
	// the packing kernels use.
	masks  *[17]unsafe.Pointer
	masks8 *[17]unsafe.Pointer

	// copy[v-1] copies n rows of v vectors with 8 elements each. Elements that the mask excludes are set to +0.
	copy [4]func(*pack)
	// panels packs n rows of several adjacent panels of B. pack.first is the number of panels.
	panels func(*pack)
	// transpose sets dst[k][j] = rows[j][k] for 8 columns j.
	transpose func(*pack)
	// turn transposes groups of 16 source rows, which are srcStep bytes apart, into columns of dst. It may be nil.
	turn func(*pack)
	// taps copies 8 columns of a convolution's im2col matrix from the image. It sets dst[k][j] =
	// src[first+offsets[k]+4j] for the columns j that pack.mask selects. For the columns that pack.mask2 selects, the
	// offset pack.second replaces pack.first. All other columns become +0.
	taps func(*pack)
	// line[v-1] copies v*8 columns of a convolution's im2col matrix that are contiguous in the image. It sets dst[k][j]
	// = src[first+offsets[k]+4j], where the indexes into src are in bytes.
	line [2]func(*pack)
	// gather copies 8 columns of a convolution's im2col matrix from arbitrary positions in the image. It sets dst[k][j]
	// = src[offsets[k]+columns[j]], where the indexes into src are in bytes.
	gather func(*pack)
	// prefetch starts to load n elements at src into L2. It may be nil.
	prefetch func(*pack)

	vectors
	// sum64 accumulates a sum in float64. It adds 16*n float32 values from the input x to 16 partial sums in the output
	// p. squares64 adds the squares of the values instead.
	sum64, squares64 func(*vector)
	// columns adds the rows of x to the n column sums in p. columnProducts adds the rounded products of the rows of x
	// and y instead. s1 is the number of rows, at least 1, and s0 is the distance between rows in bytes.
	columns, columnProducts func(*vector)
	// philox generates 8*n blocks of Philox random words; see worker.words.
	philox func(*vector)

	int8 *int8Kernels

	// peak runs n rounds of 24 vector fused multiply-adds, to measure the peak throughput.
	peak func(*pack)

	limits
}

// panel returns the number of columns of a panel of B.
func (k *kernels) panel() int { return 2 * k.width }
