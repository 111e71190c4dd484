package tensor

// limits are the sizes at which the engine chooses another path through an operation: how
// much fits into a cache, when a copy pays off, and which work is worth waking a goroutine.
// They decide the speed of an operation and never a bit of its result. Tests make them
// small, so that small operations take every path. A field may be any number from 1 on, but
// pageApart and farApart are powers of two, and sharedN and manyN are multiples of 32,
// which is a whole number of panels on every machine.
//
// Sizes are in elements unless a field says otherwise. L1 and L2 are the caches of a core.
type limits struct {
	// multiplyBlocks: a block of A has at most blockA elements, which stay in L2 while
	// panels of B pass by, blockRows rows, so that C does not go from page to page, and
	// blockDepth steps of k.
	blockA, blockRows, blockDepth int
	// Several blocks of A share copies of B, which also pass through L2: blocks are then
	// this small, and a copy has at most sharedN columns.
	sharedRows, sharedDepth, sharedN int
	// multiplyMany and multiplyShallow: a block of B stays in L2 while panels of A, each
	// in L1, pass by.
	manyDepth, manyN int
	// More rows than fewRows are worth a copy of B in long lines, for many panels at once.
	// Up to here, rows of B half a page apart do not yet evict each other either.
	fewRows int
	// A panel of B that ends inside its matrix for fewer steps of k is copied as a whole.
	partDepth int

	// multiplyInPlace: more than widePanels panels of rows are worth a copy of B.
	widePanels int
	// More rows than steepRows, or than two panels if B has more than steepB elements, are
	// better off with high tiles, which read B less often.
	steepRows, steepB int
	// Rows of B that are a multiple of pageApart from each other map to the same sets of
	// L1, and so do, in twice as many sets, those half of that apart. crowdedDepth steps of
	// k still fit in the second case, half of them in the first.
	pageApart, crowdedDepth int
	// Rows that are a multiple of farApart from each other share sets of L2 as well, which
	// has room for farDepth of them.
	farApart, farDepth int

	// multiplyHeld: a C of at most heldC elements stays in L1 while it is written column by
	// column. Twice as much is worth it if that saves turning a B of at most heldDepth
	// steps of k.
	heldC, heldDepth int
	// multiplyShallow: the most steps of k of a product, or of one with a transposed B or
	// at most shallowRows rows, and the fewest panels of B.
	shallowDepth, shallowFew, shallowRows, shallowPanels int
	// multiplyTransposed: a B of at least streamB elements is taken to come from memory.
	streamB int
	// multiplyNarrow: this much of A stays in L1 while groups of columns pass by.
	narrowA int
	// multiplyTogether: the operands and results of a run of products stay in L2.
	batchRun int

	// packA: rows of A that share sets of L1 are copied for more columns than this.
	streamN int
	// An A that is stored transposed is repacked for more steps of k than this.
	skimmedDepth int

	// GemmLanes: lanes are joined up to laneDepth rows, and blocks of A and B have at most
	// laneA and laneB elements. A lane of more than longLane rows is computed in blocks of k.
	laneDepth, laneA, laneB, longLane int
	// A gradient of at most thinSide by at least thinWidth elements is computed in strips of thinDepth rows.
	thinSide, thinWidth, thinDepth int

	// Convolutions: chains longer than directDepth over an image of more than directImage
	// elements go through panels, since neither the taps of a tile stay in L1 nor the
	// image in L2.
	directDepth, directImage int
	// From this many images on it is worth packing the filters of bands.
	bandImages int
	// Gradients of weights: the output elements of a block. Loading and storing the sums
	// then takes little of the time. If one tile has all sums it matters more that panels
	// are still in L1 when they are used.
	weightBlock, weightSmall int
	// Depthwise convolutions: the output elements of a plane that are computed at once.
	depthwiseBand int
	// Channels-last images: the elements that a kernel takes at once, which hide the cost of its
	// call, and those that are copied to planes at once.
	pixelRun, planarChunk int
	// Pointwise convolutions: small planes are joined up to this many pixels.
	pointwiseColumns int
	// Winograd: the tiles that a part transforms at once, and the most elements of
	// transformed filters or tiles that parts share.
	winogradTiles, winogradShared int

	// The least work that is worth waking a goroutine: multiply-adds of a product, elements
	// of sums of columns, of elementwise operations, and of rows and cells, which cost
	// more.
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

// forL2 returns the limits with blocks that fit an L2 of that many bytes per thread. A block
// takes half of it, because the other operand and C pass through. Below 512 KiB, smaller blocks
// would cost more in copies than they save. An unknown size, 0 or less, counts as 1 MiB.
func (l limits) forL2(bytes int) limits {
	if bytes <= 0 {
		bytes = 1 << 20
	}
	block := max(bytes, 512<<10) / 2 / 4
	l.blockA = min(l.blockA, block)
	l.manyDepth = min(l.manyDepth, block/l.manyN)
	l.sharedRows = min(l.sharedRows, block/l.sharedDepth*3/4) // copies of B pass through, too
	return l
}

// multiple returns whether n is a multiple of a power of two.
func multiple(n, power int) bool { return n&(power-1) == 0 }
