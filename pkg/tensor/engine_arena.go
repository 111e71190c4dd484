package tensor

import (
	"unsafe"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// Arena allocates cache-line-aligned slices next to each other, in huge pages if the system supports them.
//
// Ordinary 4 KiB pages slow a 1024 x 1024 x 1024 matrix product down by a tenth. They are scattered over physical
// memory, so some of them compete for the same cache sets, and the TLB can hold only a few of them.
//
// All memory is freed at once, when the arena and all its slices are unreachable. The zero Arena is ready for use.
type Arena struct {
	free []float32
	used int
}

const (
	cacheLine = 64
	largePage = machine.LargePage
	// largestPiece limits the growth of an arena. Each new allocation doubles the arena, but adds at most this many
	// bytes unless a single slice needs more.
	largestPiece = 16 << 20
	// largePiece is the size in bytes from which an allocation requests huge pages.
	largePiece = 1 << 19
)

// Float32 returns a zeroed slice of n elements that starts on a cache line.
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

// Int32 returns a zeroed slice of n elements that starts on a cache line.
func (a *Arena) Int32(n int) []int32 {
	f := a.Float32(n)
	return unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(f))), n)
}

// piece allocates at least the given number of bytes as an aligned float32 slice. Large allocations request huge pages.
func piece(bytes int) []float32 {
	if bytes < largePiece {
		return aligned(bytes, cacheLine)
	}
	s := aligned((bytes+largePage-1)/largePage*largePage, largePage)
	machine.PreferLargePages(s[:len(s):len(s)])
	return s
}

// aligned allocates the given number of bytes as a float32 slice. The second argument is the alignment of its address.
func aligned(bytes, at int) []float32 {
	buf := make([]float32, (bytes+at)/4)
	skip := (at - int(uintptr(unsafe.Pointer(unsafe.SliceData(buf)))%uintptr(at))) % at / 4
	return buf[skip:][:bytes/4]
}
