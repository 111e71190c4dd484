//go:build !purego

package tensor

// available lists the kernel sets that this machine can run, slowest first. Every arm64 CPU has NEON with fused
// multiply-adds, so no feature check is needed.
func available() []*kernels { return []*kernels{portable(), neon()} }

// neon returns the kernels for NEON. They treat a pair of registers as one vector of 8 floats, and represent masks as
// element counts. That matches the portable kernels, so pure Go can fill in wherever there is no NEON kernel.
//
// In llvm-mca's simulation of Neoverse N1, Neoverse V1 and Apple M1, with all data in L1, the inner loops of products
// and convolutions reach 84 to 100 % of peak throughput. The loops for one row, few columns or one channel reach 45 to
// 91 %.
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

// limitsARM64 returns the block sizes for cores with 64 KiB of L1 and 1 MiB of L2, such as Neoverse N1 and V1. Blocks
// take half of a cache, because no measurement has shown that larger ones are faster.
func limitsARM64() limits {
	l := usualLimits()
	l.blockA, l.blockDepth, l.manyN = 1<<17, 512, 256
	return l
}
