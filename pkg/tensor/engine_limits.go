package tensor

// limits holds the size thresholds at which the engine switches to another code path: how much fits in a cache, when a
// copy pays off, and how much work justifies waking a goroutine. They affect the speed of an operation but never its
// result. Tests make them small, so that small inputs exercise every path.
//
// A field may be any positive number, with two exceptions. pageApart and farApart must be powers of two. sharedN and
// manyN must be multiples of 32, which is a whole number of panels on every machine.
//
// Sizes are in elements unless noted otherwise. L1 and L2 are the caches of one core.
type limits struct {
	// These fields limit the size of a block of the left matrix A in multiplyBlocks. blockA is the maximum number of
	// elements, so that the block stays in L2 while it is multiplied by all of B. blockRows is the maximum number of
	// rows, so that the writes to the result do not touch too many pages. blockDepth is the maximum length along the
	// inner dimension k.
	blockA, blockRows, blockDepth int
	// These limits apply if several blocks of the left matrix A share one packed copy of the right matrix B, which then
	// also passes through L2. sharedRows and sharedDepth are the maximum numbers of rows and columns in a block of A.
	// sharedN is the maximum number of columns in the copy of B.
	sharedRows, sharedDepth, sharedN int
	// In multiplyMany and multiplyShallow, a block of B has at most manyDepth rows and manyN columns. It stays in L2
	// while it is multiplied by one panel of A after another, each of which stays in L1.
	manyDepth, manyN int
	// fewRows is the largest number of rows for which the left matrix A counts as small. With more rows, it pays to
	// pack many panels of the right matrix B at once, which reads long contiguous runs. With at most this many, rows of
	// B that are half a page apart can be read in place, because they do not yet evict each other from the cache.
	fewRows int
	// partDepth applies when the last columns of the right matrix B do not fill a SIMD vector. Loading whole vectors
	// could then read past the end of B, so only its leading rows can be read in place. If fewer than partDepth rows
	// are safe to read, these last columns are copied in all rows instead.
	partDepth int

	// widePanels is the number of row panels of A above which copying B is faster than reading it in place with
	// multiplyInPlace.
	widePanels int
	// These fields choose the shape of the result tiles when the right matrix B is read in place. If the left matrix
	// has more than steepRows rows, tall tiles are faster than wide ones, because they read B less often. If B has more
	// than steepB elements, tall tiles are faster as soon as the left matrix has more rows than two tiles.
	steepRows, steepB int
	// These fields describe conflicts in the L1 cache. If the row stride of the right matrix B is a multiple of
	// pageApart elements, all its rows map to the same cache sets, and only crowdedDepth/2 rows fit. If the stride is
	// only a multiple of pageApart/2, the rows map to twice as many sets, and crowdedDepth rows fit.
	pageApart, crowdedDepth int
	// These fields describe conflicts in the L2 cache. If the row stride of a matrix is a multiple of farApart
	// elements, all its rows map to the same cache sets, and only farDepth rows fit.
	farApart, farDepth int

	// These fields decide when multiplyHeld is used. It writes the result column by column, so the result must stay in
	// L1 and may have at most heldC elements. Twice that size is acceptable if it avoids transposing the right matrix,
	// and the inner dimension is at most heldDepth.
	heldC, heldDepth int
	// These fields decide when a product uses multiplyShallow, the code path for a short inner dimension k. Normally k
	// may be at most shallowDepth. If the right matrix is transposed or the left matrix has at most shallowRows rows, k
	// may be at most shallowFew. In both cases, the right matrix must be at least shallowPanels panels wide.
	shallowDepth, shallowFew, shallowRows, shallowPanels int
	// streamB is the size from which multiplyTransposed assumes that B is not in the caches, and prefetches it.
	streamB int
	// narrowA is the number of elements of A that multiplyNarrow keeps in L1 while it loops over the columns.
	narrowA int
	// batchRun is the total size of the operands and results that multiplyTogether processes at once. It is chosen to
	// fit in L2.
	batchRun int

	// streamN decides whether packA copies a left matrix whose rows map to the same L1 cache sets. It does so if the
	// result has more than streamN columns.
	streamN int
	// skimmedDepth is the length of the inner dimension up to which a transposed left matrix is read in place. Above
	// it, packA may repack that matrix.
	skimmedDepth int

	// These fields apply to GemmLanes. Consecutive lanes (slices of the batch) are processed together up to a total of
	// laneDepth rows. Blocks of A and B have at most laneA and laneB elements. A lane with more than longLane rows is
	// computed in blocks of k.
	laneDepth, laneA, laneB, longLane int
	// These fields define a thin gradient matrix, such as that of a LoRA adapter. Its shorter side is at most thinSide,
	// and its longer side is at least thinWidth. A thin gradient is summed over thinDepth rows of the batch at a time.
	thinSide, thinWidth, thinDepth int

	// A convolution avoids the tapDirect kernels, which read the image in place, if its filters have more than
	// directDepth weights and its image has more than directImage elements. At that size, the input of a tile does not
	// stay in L1, and the image does not stay in L2.
	directDepth, directImage int
	// bandImages is the batch size from which it pays to pack the extra filters that let a convolution skip its zero
	// padding.
	bandImages int
	// weightBlock is the number of output pixels over which a convolution's weight gradient is summed at a time. It is
	// large enough that loading and storing the sums takes little time.
	//
	// The smaller weightSmall is used instead if all sums fit in the registers at once. In that case it matters more
	// that the packed output gradient is still in L1.
	weightBlock, weightSmall int
	// depthwiseBand is the number of output pixels that a depthwise convolution computes at once.
	depthwiseBand int
	// These fields apply to channels-last images. pixelRun is the number of elements per kernel call that makes the
	// call overhead negligible. planarChunk is the number of elements that are transposed to channels-first at once.
	pixelRun, planarChunk int
	// pointwiseColumns is the maximum number of pixels when a 1 x 1 convolution joins several small images into one
	// matrix.
	pointwiseColumns int
	// These fields apply to Winograd convolutions. winogradTiles is the number of tiles that one thread transforms at
	// once. winogradShared is the maximum size of the transformed filters or tiles that the threads share.
	winogradTiles, winogradShared int

	// These fields are the minimum amounts of work that justify waking a goroutine. workPart counts the multiply-adds
	// of a product. The others count elements: columnPart for column sums, eachPart for elementwise operations, and
	// rowPart for the more expensive row operations and recurrent cells.
	workPart, columnPart, eachPart, rowPart int
}

// usualLimits returns the limits for at least 32 KiB of L1 and 2 MiB of L2.
func usualLimits() limits {
	return limits{
		blockA: 1 << 18, blockRows: 512, blockDepth: 1024,
		sharedRows: 256, sharedDepth: 512, sharedN: 2048,
		manyDepth: 512, manyN: 512, fewRows: 192, partDepth: 64,
		widePanels: 8, steepRows: 36, steepB: 1 << 19,
		pageApart: 1 << 10, crowdedDepth: 256, farApart: 1 << 12, farDepth: 16,
		heldC: 1 << 13, heldDepth: 16,
		shallowDepth: 128, shallowFew: 32, shallowRows: 4, shallowPanels: 4,
		streamB: 1 << 16, narrowA: 6 << 10, batchRun: 1 << 14, streamN: 512, skimmedDepth: 16,
		laneDepth: 512, laneA: 1 << 16, laneB: 1 << 20, longLane: 512,
		thinSide: 32, thinWidth: 512, thinDepth: 16,
		directDepth: 320, directImage: 1 << 17, bandImages: 4,
		weightBlock: 512, weightSmall: 128,
		pixelRun: 512, planarChunk: 1 << 19,
		depthwiseBand: 1024, pointwiseColumns: 800, winogradTiles: 64, winogradShared: 3 << 20,
		workPart: 1 << 18, columnPart: 1 << 14, eachPart: 1 << 13, rowPart: 1 << 11,
	}
}

// forL2 returns a copy of l whose block sizes fit an L2 cache with the given number of bytes per thread. A block takes
// half of the cache, because the other operand and C also pass through it.
//
// Sizes below 512 KiB are treated as 512 KiB, because smaller blocks would cost more in copying than they save. A size
// of 0 or less means unknown, and is treated as 1 MiB.
func (l limits) forL2(bytes int) limits {
	if bytes <= 0 {
		bytes = 1 << 20
	}
	block := max(bytes, 512<<10) / 2 / 4
	l.blockA = min(l.blockA, block)
	l.manyDepth = min(l.manyDepth, block/l.manyN)
	l.sharedRows = min(l.sharedRows, block/l.sharedDepth*3/4) // Leave a quarter of the block for the copies of B.
	return l
}

// multiple reports whether n is a multiple of the second argument, which must be a power of two.
func multiple(n, power int) bool { return n&(power-1) == 0 }
