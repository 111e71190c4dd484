//go:build !purego

package tensor

import (
	"unsafe"

	"github.com/klauspost/cpuid/v2"
	"golang.org/x/sys/cpu"
)

// available lists the kernel sets that this machine can run, slowest first.
func available() []*kernels {
	all := []*kernels{portable()}
	if cpu.X86.HasAVX2 && cpu.X86.HasFMA {
		all = append(all, avx2())
		if cpu.X86.HasAVX512F && cpu.X86.HasAVX512DQ && cpu.X86.HasAVX512BW && cpu.X86.HasAVX512VL {
			all = append(all, avx512())
		}
	}
	return all
}

func avx2() *kernels {
	k := &kernels{name: "avx2", width: 8, rows: 6, masks: masks8(), masks8: masks8(), limits: limitsAMD64()}
	k.tile, k.lane = tiles_avx2()
	k.wide = wides_avx2()
	k.transposed, k.transposedBF16 = transposedKernels_avx2()
	k.narrow, k.held = narrows_avx2(), helds_avx2()
	k.direct, k.weight = directs_avx2(), weights_avx2()
	k.winograd, k.depthwise = winograds_avx2(), depthwise_avx2
	k.peak, k.vectors, k.philox = peak_avx2, vectors_avx2(), philox_avx2
	k.sum64, k.squares64 = sum64_avx2, squares64_avx2
	k.columns, k.columnProducts = columns_avx2, columnProducts_avx2
	k.int8 = bestInt8(k.name)
	k.packs()
	return k
}

func avx512() *kernels {
	k := &kernels{name: "avx512", width: 16, rows: 12, masks: masks16(), masks8: masks8(), limits: limitsAMD64()}
	k.tile, k.lane = tiles_avx512()
	k.wide = wides_avx512()
	k.transposed, k.transposedBF16 = transposedKernels_avx512()
	k.narrow, k.held = narrows_avx512(), helds_avx512()
	k.direct, k.across = directs_avx512(), acrosses_avx512()
	k.weight = weights_avx512()
	k.winograd, k.depthwise = winograds_avx512(), depthwise_avx512
	k.peak, k.vectors, k.philox = peak_avx512, vectors_avx512(), philox_avx512
	k.sum64, k.squares64 = sum64_avx512, squares64_avx512
	k.columns, k.columnProducts = columns_avx512, columnProducts_avx512
	k.int8 = bestInt8(k.name)
	k.packs()
	return k
}

// limitsAMD64 returns the block sizes for this processor's L2 cache, which is divided among the hardware threads of a
// core.
func limitsAMD64() limits {
	return usualLimits().forL2(cpuid.CPU.Cache.L2 / max(cpuid.CPU.ThreadsPerCore, 1))
}

func (k *kernels) packs() {
	k.copy = [4]func(*pack){packCopy1_avx2, packCopy2_avx2, packCopy3_avx2, packCopy4_avx2}
	k.line = [2]func(*pack){packLine1_avx2, packLine2_avx2}
	k.panels = packPanels2_avx2
	if k.width == 16 {
		k.panels = packPanels4_avx2
	}
	k.turn, k.prefetch = packTurn_avx2, packPrefetch_avx2
	k.transpose, k.taps, k.gather = packTranspose_avx2, packTaps_avx2, packGather_avx2
}

// masks8 returns the masks for AVX2. Entry n points to 8 words, of which the first n have all bits set.
func masks8() *[17]unsafe.Pointer {
	words := new([16]int32)
	for i := range 8 {
		words[i] = -1
	}
	m := new([17]unsafe.Pointer)
	for n := range 9 {
		m[n] = unsafe.Pointer(&words[min(8-n, 15)])
	}
	return m
}

// masks16 returns the masks for AVX-512. Entry n points to a uint16 whose lowest n bits are set.
func masks16() *[17]unsafe.Pointer {
	m := new([17]unsafe.Pointer)
	for n := range m {
		bits := new(uint16)
		*bits = uint16(1<<n - 1)
		m[n] = unsafe.Pointer(bits)
	}
	return m
}
