package tensor

import "unsafe"

// These constants are the number of filter weights per output channel that a convolution kernel processes between two
// prefetches. acrossSteps applies to the kernels that vectorize across channels, and tapSteps to the others.
const (
	tapSteps    = 4
	acrossSteps = 3
)

// prefetcher tracks the memory that a convolution will read or write for the next image. The kernels prefetch this
// memory gradually while they compute the current image.
type prefetcher struct {
	x []float32
	// done is the number of results of the current image that have been computed so far, and all is their total number.
	done, all int
}

// next returns a prefetcher for the image that follows image n in x. It covers one channel group of that image. The
// last two arguments are the number of elements in that group, and the number of results that will be computed for
// image n.
//
// The prefetcher is empty if n is the last image, or if each thread has at most one image.
func (j *convJob) next(x []float32, n, group, size, all int) prefetcher {
	if n+1 == j.n || j.imageCuts == j.n {
		return prefetcher{}
	}
	return prefetcher{x: x[((n+1)*j.plan.c.Groups+group)*size:][:size], all: all}
}

// setRange assigns the next piece of memory to one kernel call, which will prefetch it. It stores the start address in
// *at, and the distance between prefetches in *step. The two integers are the number of results that the call computes
// and the number of prefetches that it issues.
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
