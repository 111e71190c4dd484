package tensor

import "unsafe"

const (
	// int8Least is the smallest quantization scale of a block. It ensures that 127/scale is finite.
	int8Least = 0x1p-100
	// int8Depth is the number of weight tiles that stay in L1 while the kernel loops over the rows of A.
	int8Depth = 4
	// int8NormOfA is the maximum Euclidean norm of a group of 16 quantized inputs in GemmInt8Mixed. The bound lets
	// kernels sum the group's products in an int16 without overflow (see mixedNormOfA).
	//
	// The Hadamard rotation turns an outlier into a block of equal magnitudes. The bound is a multiple of 4, so that
	// such a block is rounded without bias.
	//
	// The matching bound for the weights is 237. Quantization does not enforce it, but nearly all weight tiles satisfy
	// it. The assembly generator has its own copies of both numbers.
	int8NormOfA = 136
)

// int8Kernels is one implementation of the inner loops of int8 products.
type int8Kernels struct {
	name string

	// plain holds the kernels for GemmInt8, and paired holds the kernels for GemmInt8Mixed.
	//
	// The paired kernels choose quantization scales that keep sums of products within an int16. To do so, they bound
	// the sum of each pair of inputs and the norm of each group of inputs (see mixedKernel). Here a group consists of
	// the same two bytes of all even, or of all odd, 4-byte words.
	plain, paired int8Form

	// rotate applies the Hadamard rotation to n blocks of 64 elements, and multiplies each block by the same factors.
	// It then adds the old contents of dst if int8Rows.load is set, and finally the bias. dst may equal src.
	rotate func(*int8Rows)
	// transpose transposes the 64 x 64 tile of int8 weights at int8Rows.src.
	transpose func(*int8Rows)

	mixed mixedKernel

	int8Limits
}

// int8Form holds the kernels that quantize the input A into one record format, and those that multiply it.
//
// A record is one quantized block of 64 elements of A. It consists of:
//
//   - the 64 values as int8. If wide is set, they are int16 instead, and the 32 values with
//     even indexes come first.
//   - their scale, as a float32.
//   - their sum times -int8Bias, as an int32. This cancels the bias of the stored weights.
//   - the same correction for each of the four groups, as int16, if there is a grouped kernel.
type int8Form struct {
	wide bool
	// quantize multiplies n blocks by the factors, applies the Hadamard rotation, and writes their quantized records.
	// The scale of a block is its largest magnitude, but at least int8Rows.least. It is NaN if the block is not finite.
	quantize func(*int8Rows)
	// multiply[r-1] multiplies panels of r rows by weight tiles, and adds the products to the sums.
	multiply []func(*int8Tile)
	// grouped is an optional, faster replacement for the multiplication kernel with the most rows. It sums groups of
	// products in int16, so it works only on weight tiles in which no group has a norm above 237. The kernel in the
	// "excess" field checks this for the tile at src, and writes 0 to dst if the tile qualifies.
	grouped func(*int8Tile)
	excess  func(*int8Rows)
}

// int8Limits holds the block sizes of int8 products. They affect speed but never a result. Tests make them small, so
// that small inputs exercise every path.
type int8Limits struct {
	// A is quantized in slabs of at most slabBytes bytes. But a slab may always have minRows rows, the number that
	// justifies reading or transposing a weight tile. minRows must be at least 2.
	slabBytes, minRows int
	// unitRows is the number of rows of C that are summed at a time. Their sums stay in L2.
	unitRows int
	// blockBytes is the size of a block of B in a mixed-precision product. The block stays in L2.
	blockBytes int
}

func usualInt8Limits() int8Limits {
	return int8Limits{slabBytes: 16 << 20, minRows: 48, unitRows: 288, blockBytes: 256 << 10}
}

// record returns the size in bytes of one quantized block of A, including its scale and corrections.
func (f *int8Form) record() int { return Int8Block<<flag(f.wide) + 16 }

// int8Rows holds the arguments of the kernels that quantize, rotate or transpose blocks of 64 elements. The steps are
// distances between consecutive blocks, in bytes. The assembly accesses the fields by position, so each must be 8 bytes
// long.
type int8Rows struct {
	dst        unsafe.Pointer
	dstStep    uintptr
	src        unsafe.Pointer
	srcStep    uintptr
	factors    unsafe.Pointer
	factorStep uintptr
	n          int
	least      uint64         // least is the minimum scale, as float32 bits.
	load       int            // If load is not 0, the result is added to dst.
	bias       unsafe.Pointer // bias is nil, or points to 64 values to add.
	// ahead is the prefetch distance of the rotate kernel, in bytes from each block of dst. The kernel prefetches into
	// L2. 0 disables prefetching.
	ahead uintptr
	// before is nil, or points to 64*n factors by which the rotate kernel multiplies the blocks before it rotates them.
	before unsafe.Pointer
}

// int8Tile holds the arguments of the int8 multiplication kernel. For each row of A and each weight tile, the kernel
// computes c = fma(integer sum, input scale * tile scale, c).
type int8Tile struct {
	a      unsafe.Pointer // a points to the quantized blocks of consecutive rows of A.
	aBlock uintptr        // aBlock is the distance between consecutive blocks of a row, in bytes.
	b      unsafe.Pointer // b points to consecutive weight tiles.
	scales unsafe.Pointer // scales points to the scales of these tiles.
	blocks int
	c      unsafe.Pointer // c points to rows of 64 float32 sums.
	panels int
	spare  unsafe.Pointer // spare is scratch memory for the integer sums of one panel.
	// ahead and aheadStep locate the weight tiles of the next call, which the kernel prefetches. The addresses need not
	// be valid.
	ahead, aheadStep uintptr
	// These fields locate the rows of the result matrix that will receive the sums, so that the kernel can prefetch
	// them. It may advance the prefetch address, "out", as far as outEnd.
	out, outStep, outEnd uintptr
}

// int8Scratch is the scratch memory of one thread for int8 operations.
type int8Scratch struct {
	tile int8Tile
	rows int8Rows
	// These fields are general-purpose buffers. Each can hold one 64 x 64 tile of float32 values, or int8Depth tiles of
	// int8 values.
	block, other []float32
	sums         []float32
	scales       [int8Depth]float32
	ones         [Int8Block]float32
	excess       uint32
}

func (w *worker) int8Scratch() *int8Scratch {
	s := &w.int8
	if s.block == nil {
		s.block, s.other = grow(nil, int8TileSize), grow(nil, int8TileSize)
		for i := range s.ones {
			s.ones[i] = 1
		}
	}
	return s
}

// bestInt8 returns the fastest int8 kernels that this machine can run with the instruction set isa.
func bestInt8(isa string) *int8Kernels {
	all := int8Variants(isa)
	return all[len(all)-1]
}
