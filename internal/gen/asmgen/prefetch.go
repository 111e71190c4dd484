package main

import (
	"github.com/mmcloughlin/avo/build"
	"github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// tapSteps is the number of unrolled steps in a convolution. The more there are, the fewer
// additions of addresses take the place of products. Kernels across channels unroll
// acrossSteps, the three taps of a line of most filters.
const (
	tapSteps    = 4
	acrossSteps = 3
)

// prefetcher counts the unrolled steps, and prefetches meanwhile what will soon be read or
// written.
type prefetcher struct {
	at    [2]reg.GPVirtual
	step  [2]operand.Mem
	all   int // that are written out
	steps int // written so far; the last one is for rests
}

func newPrefetcher(t *tile, all int) (s prefetcher) {
	s.all = all
	for i, name := range []string{"prefetchX", "prefetchY"} {
		s.at[i], s.step[i] = t.load(name), t.field(name+"Step")
	}
	return s
}

// next begins a step of k. It returns its place among the unrolled ones.
func (s *prefetcher) next() int {
	s.steps++
	return (s.steps - 1) % s.all
}

// rest reports whether the current step is not an unrolled one.
func (s *prefetcher) rest() bool { return s.steps > s.all }

// ask prefetches twice during the unrolled steps.
func (s *prefetcher) ask(c *build.Context) {
	if s.steps == 1 || s.steps == 1+s.all/2 {
		i := min(s.steps-1, 1)
		c.PREFETCHT0(operand.Mem{Base: s.at[i]})
		c.ADDQ(s.step[i], s.at[i])
	}
}

// done ends a step. It returns the number of steps by which pointers must move now, or 0.
func (s *prefetcher) done() int {
	switch {
	case s.steps == s.all:
		return s.all
	case s.rest():
		return 1
	}
	return 0
}
