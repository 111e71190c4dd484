package tensor

import "unsafe"

// The steps of k that kernels of convolutions do between two prefetches. Kernels across
// channels do acrossSteps.
const (
	tapSteps    = 4
	acrossSteps = 3
)

// prefetcher holds memory that the next image reads or writes. Kernels prefetch it little by little
// while they compute the current image.
type prefetcher struct {
	x         []float32
	done, all int // numbers that this image computes
}

// next returns image n+1 of a job for the current group, which has size elements. The
// current image computes all numbers.
func (j *convJob) next(x []float32, n, group, size, all int) prefetcher {
	if n+1 == j.n || j.imageCuts == j.n {
		return prefetcher{}
	}
	return prefetcher{x: x[((n+1)*j.plan.c.Groups+group)*size:][:size], all: all}
}

// setRange sets what a kernel prefetches while it computes part numbers, in times prefetches:
// the first address and the distance to the next. Kernels that could prefetch only a few
// cache lines prefetch nothing. They still need a valid address, because prefetching nil
// takes long.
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
