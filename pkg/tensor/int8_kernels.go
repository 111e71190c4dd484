package tensor

import "unsafe"

const (
	// int8Least is the least scale of a block. Its inverse times 127 is finite.
	int8Least = 0x1p-100
	// int8Depth is the number of tiles that stay in L1 while rows of A pass by.
	int8Depth = 4
	// int8NormOfA bounds the groups of a paired record: see mixedNormOfA. It is a multiple of 4, so that
	// a block of equal magnitudes, which an outlier becomes, is rounded without bias. Tiles have no such bound, but
	// in nearly all of them it would be 237. The generator has both numbers too.
	int8NormOfA = 136
)

// int8Kernels is one implementation of the inner loops of int8 products.
type int8Kernels struct {
	name string
	dot  bool // multiply uses dot product instructions

	// The scale of paired bounds pairs and groups, as in the A of mixedKernel. A group has one half of
	// the even or of the odd words.
	plain, paired int8Form

	// rotate rotates n blocks and multiplies them by the same factors. It then adds dst if load is
	// set, and bias. dst may be src.
	rotate func(*int8Rows)
	// transpose transposes the tile at src.
	transpose func(*int8Rows)

	mixed mixedKernel

	int8Limits
}

// int8Form has the kernels that write and read one form of records.
//
// A record is a quantized block of A: 64 values, their scale as a float32, and -int8Bias times their
// sum as an int32, which cancels the bias of the tiles. Four int16 follow: the same for each group, if
// there is a grouped kernel. Values are int8. In wide records they are int16: first the 32 with even index, then
// the others.
type int8Form struct {
	wide bool
	// quantize multiplies n blocks by factors, rotates them and writes their records. The scale is
	// the greatest magnitude or least, whichever is more, and NaN if it is not finite.
	quantize func(*int8Rows)
	// multiply[r-1] continues the sums of panels of r rows.
	multiply []func(*int8Tile)
	// Unless nil, grouped is a faster form of the last of multiply, which sums groups as int16. It needs
	// tiles that have no excess: that kernel writes 0 to dst if no group of the tile at src has a norm above 237.
	grouped func(*int8Tile)
	excess  func(*int8Rows)
}

// int8Limits decide the speed and never a bit of a result. Tests make them small.
type int8Limits struct {
	// The records of a slab of A take at most slabBytes, unless it has only minRows rows, which
	// are worth reading or transposing a tile. minRows is at least 2.
	slabBytes, minRows int
	// The sums of unitRows rows stay in L2.
	unitRows int
	// So do blockBytes of the B of a mixed product.
	blockBytes int
}

func usualInt8Limits() int8Limits {
	return int8Limits{slabBytes: 16 << 20, minRows: 48, unitRows: 288, blockBytes: 256 << 10}
}

// record returns the size of a record in bytes.
func (f *int8Form) record() int { return Int8Block<<flag(f.wide) + 16 }

// int8Rows holds the arguments of kernels that work on blocks. Distances are in bytes, from block
// to block. Assembly finds the fields by their order; each has 8 bytes.
type int8Rows struct {
	dst        unsafe.Pointer
	dstStep    uintptr
	src        unsafe.Pointer
	srcStep    uintptr
	factors    unsafe.Pointer
	factorStep uintptr
	n          int
	least      uint64         // bits of the float32
	load       int            // not 0: add dst
	bias       unsafe.Pointer // nil, or one block
	ahead      uintptr        // rotate: from a block of dst to one that is prefetched into L2, unless it is 0
}

// int8Tile holds the arguments of the kernel that multiplies. For each row and tile in turn, it
// computes c = fma(integer sums, scale of the record * scale of the tile, c).
type int8Tile struct {
	a      unsafe.Pointer // records of consecutive rows
	aBlock uintptr        // from block to block
	b      unsafe.Pointer // consecutive tiles
	scales unsafe.Pointer // of the tiles
	blocks int
	c      unsafe.Pointer // rows of 64 sums
	panels int
	spare  unsafe.Pointer // room for the integer sums of a panel
	// The tiles that the next call reads, for prefetching. They need not exist.
	ahead, aheadStep uintptr
	// The rows of C that the sums will go to, for prefetching. A kernel may advance out, up to outEnd.
	out, outStep, outEnd uintptr
}

// int8Scratch is the memory of a worker for int8 operations.
type int8Scratch struct {
	tile         int8Tile
	rows         int8Rows
	block, other []float32 // each holds a tile of float32, or int8Depth tiles of int8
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

// HasInt8Dot returns whether GemmInt8 uses dot product instructions on this machine: VNNI, or SDOT
// on arm64. Their peak rate is about four times that of float32.
func HasInt8Dot() bool {
	all := available()
	return all[len(all)-1].int8.dot
}

// bestInt8 returns the fastest kernels that this machine can run with an instruction set.
func bestInt8(isa string) *int8Kernels {
	all := int8Variants(isa)
	return all[len(all)-1]
}
