package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// tapSteps is the unroll factor of the loop over a convolution's filter taps. More unrolling means fewer pointer
// increments, which compete with the multiplications. The kernels that are vectorized across channels unroll by
// acrossSteps instead, because most filters are three taps wide.
const (
	tapSteps    = 4
	acrossSteps = 3
)

// prefetcher tracks the position within the unrolled loop of a convolution kernel. It inserts prefetches for the memory
// that will soon be read and written.
type prefetcher struct {
	at    [2]reg.GPVirtual
	step  [2]operand.Mem
	all   int // This is the loop's unroll factor: the number of steps in the unrolled body.
	steps int // steps counts the steps emitted so far. The step after the unrolled ones is the remainder loop.
}

func newPrefetcher(t *tile, all int) (s prefetcher) {
	s.all = all
	for i, name := range []string{"prefetchX", "prefetchY"} {
		s.at[i], s.step[i] = t.load(name), t.field(name+"Step")
	}
	return s
}

// next starts emitting the next step of the loop, and returns the step's index within the unrolled body.
func (s *prefetcher) next() int {
	s.steps++
	return (s.steps - 1) % s.all
}

// rest reports whether the current step belongs to the remainder loop, which follows the unrolled loop.
func (s *prefetcher) rest() bool { return s.steps > s.all }

// emit emits a prefetch if the current step is the first or the middle one of the unrolled body. The first step
// prefetches input, and the middle step prefetches output.
func (s *prefetcher) emit(c *build.Context) {
	if s.steps == 1 || s.steps == 1+s.all/2 {
		i := min(s.steps-1, 1)
		c.PREFETCHT0(operand.Mem{Base: s.at[i]})
		c.ADDQ(s.step[i], s.at[i])
	}
}

// done finishes the current step. It returns the number of steps by which the caller must now advance its pointers,
// which is 0 in the middle of the unrolled body.
func (s *prefetcher) done() int {
	switch {
	case s.steps == s.all:
		return s.all
	case s.rest():
		return 1
	}
	return 0
}
