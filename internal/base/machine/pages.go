package machine

import "unsafe"

// LargePage is the size of a large page (a transparent huge page), in bytes.
const LargePage = 1 << 21

// PreferLargePages asks the kernel to back a slice, up to its capacity, with huge pages, even if the memory is already
// in use. The request also covers any other data on the same pages. Huge pages save TLB misses on memory that is read
// from end to end. The request is only a hint: without huge pages everything still works, but more slowly.
func PreferLargePages[T any](s []T) {
	var element T
	from := uintptr(unsafe.Pointer(unsafe.SliceData(s)))
	to := from + uintptr(cap(s))*unsafe.Sizeof(element)
	from, to = from&^(LargePage-1), (to+LargePage-1)&^(LargePage-1)
	adviseLargePages(from, to-from)
}
