package tensor

import (
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// Arena allocates slices that begin on cache lines, side by side and in large pages where
// the system has them. Pages of 4 KiB slow a product of 1024 by 1024 by 1024 down by a
// tenth: they lie anywhere in memory, so some compete for the same places in the caches,
// and the processor remembers the addresses of only a few. All memory is freed at once,
// when the arena and all its slices are unreachable. The zero Arena is ready for use.
type Arena struct {
	free []float32
	used int
}

const (
	cacheLine = 64
	largePage = machine.LargePage
	// An arena grows by pieces as large as all it has, up to this size.
	largestPiece = 16 << 20
	// From this many bytes on, a piece asks for large pages.
	largePiece = 1 << 19
)

// Float32 returns n zeros that begin on a cache line.
func (a *Arena) Float32(n int) []float32 {
	size := (n + cacheLine/4 - 1) / (cacheLine / 4) * (cacheLine / 4)
	from := a.free
	if size > len(from) {
		from = piece(max(4*size, min(a.used, largestPiece)))
	}
	if size <= len(a.free) || len(from)-size > len(a.free) {
		a.free = from[size:]
	}
	a.used += 4 * size
	return from[:n:n]
}

// Used returns how many bytes the arena has handed out.
func (a *Arena) Used() int { return a.used }

// Int32 returns n zeros that begin on a cache line.
func (a *Arena) Int32(n int) []int32 {
	f := a.Float32(n)
	return unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(f))), n)
}

// piece returns at least that many bytes, as floats.
func piece(bytes int) []float32 {
	if bytes < largePiece {
		return aligned(bytes, cacheLine)
	}
	s := aligned((bytes+largePage-1)/largePage*largePage, largePage)
	machine.PreferLargePages(s[:len(s):len(s)])
	return s
}

// aligned returns that many bytes, as floats, beginning at a multiple of at.
func aligned(bytes, at int) []float32 {
	buf := make([]float32, (bytes+at)/4)
	skip := (at - int(uintptr(unsafe.Pointer(unsafe.SliceData(buf)))%uintptr(at))) % at / 4
	return buf[skip:][:bytes/4]
}
