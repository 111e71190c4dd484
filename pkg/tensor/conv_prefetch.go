package tensor

import "unsafe"

// These constants are the number of steps of k that a convolution kernel computes between two prefetches. acrossSteps
// applies to the kernels that vectorize across channels, and tapSteps to the others.
const (
	tapSteps    = 4
	acrossSteps = 3
)

// prefetcher tracks the memory that a convolution will read or write for the next image. The kernels prefetch this
// memory gradually while they compute the current image.
type prefetcher struct {
	x         []float32
	done, all int // done counts the results of the current image that have been computed, out of a total of all.
}

// next returns a prefetcher for the given channel group of image n+1 in x. size is the number of elements in that
// group, and all is the number of results that will be computed for image n. The prefetcher is empty if n is the last
// image, or if each thread has at most one image.
func (j *convJob) next(x []float32, n, group, size, all int) prefetcher {
	if n+1 == j.n || j.imageCuts == j.n {
		return prefetcher{}
	}
	return prefetcher{x: x[((n+1)*j.plan.c.Groups+group)*size:][:size], all: all}
}

// setRange sets the start address and the step of the prefetches for one kernel call. The call computes part results
// and issues times prefetches.
//
// If the call issues too few prefetches to touch every cache line of its range, it prefetches nothing useful. It still
// gets a valid address, because prefetching nil is slow.
func (s *prefetcher) setRange(at *unsafe.Pointer, step *uintptr, part, times int) {
	*at, *step = unsafe.Pointer(s), 0
	if len(s.x) == 0 {
		return
	}
	from, to := len(s.x)*s.done/s.all, len(s.x)*(s.done+part)/s.all
	s.done += part
	if n := (4*(to-from) + times - 1) / times; n <= cacheLine {
		*at, *step = pointer(s.x, from), uintptr(n)
	}
}
