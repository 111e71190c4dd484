//go:build !purego

package tensor

// available lists what this machine can run, slowest first. All of its kind have NEON with
// fused multiply-adds.
func available() []*kernels { return []*kernels{portable(), neon()} }

// neon returns the kernels for NEON. Their vectors are pairs of registers, and masks are
// numbers of elements, so that plain Go can do what has no kernel.
//
// In llvm-mca's simulation of Neoverse N1, Neoverse V1 and Apple M1, with all data in L1, the inner loops of products and
// convolutions reach 84 to 100 % of the peak. Those for one row, few columns or one channel reach 45 to 91 %.
func neon() *kernels {
	k := portable()
	k.name, k.rows, k.limits = "neon", 6, limitsARM64()
	k.tile, k.lane, k.wide = tiles_neon(), lanes_neon(), wides_neon()
	k.held, k.transposed = helds_neon(), transposedKernels_neon()
	k.narrow = narrows_neon()
	k.transpose, k.panels = packTranspose_neon, packPanels_neon
	k.copy = [4]func(*pack){packCopy1_neon, packCopy2_neon, packCopy3_neon, packCopy4_neon}
	k.line = [2]func(*pack){packLine1_neon, packLine2_neon}
	k.taps, k.gather = packTaps_neon, packGather_neon
	k.sum64, k.squares64 = sum64_neon, squares64_neon
	k.columns, k.columnProducts = columns_neon, columnProducts_neon
	k.philox, k.int8 = philox_neon, bestInt8(k.name)
	k.direct, k.weight = directs_neon(), weights_neon()
	k.winograd, k.depthwise = winograds_neon(), depthwise_neon
	k.peak, k.vectors = peak_neon, vectors_neon()
	return k
}

// limitsARM64 returns the limits for processors with 64 KiB of L1 and 1 MiB of L2 for a core,
// as Neoverse N1 and V1 have. Blocks take half of a cache, because no measurement says that
// more is better.
func limitsARM64() limits {
	l := usualLimits()
	l.blockA, l.blockDepth, l.manyN = 1<<17, 512, 256
	return l
}
