package machine

import "unsafe"

// LargePage is the size of a large page (a transparent huge page), in bytes.
const LargePage = 1 << 21

// PreferLargePages asks for large pages for the capacity of s, also if it is already in use, and
// for what shares these pages. They save TLB misses on memory that is read from end to end. This
// is only advice: without large pages everything works, but slower.
func PreferLargePages[T any](s []T) {
	var element T
	from := uintptr(unsafe.Pointer(unsafe.SliceData(s)))
	to := from + uintptr(cap(s))*unsafe.Sizeof(element)
	from, to = from&^(LargePage-1), (to+LargePage-1)&^(LargePage-1)
	adviseLargePages(from, to-from)
}
