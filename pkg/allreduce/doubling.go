package allreduce

import (
	"context"
	"math/bits"
)

// maxDoublingLen is the longest vector that is summed by doubling. Its 8 KiB take 66 µs at 1 Gbit/s, about as
// long as a round without data.
const maxDoublingLen = 2048

// leap is one round of a sum by recursive doubling, in which whole vectors go to the rank that is distance to the right.
//
// Before it, a rank's vector is the sum over the last distance ranks, up to itself. If the size is not a power
// of two, the rank also holds a remainder: the sum over the last size mod distance ranks. The remainder that
// arrives covers the ranks just before those of the vector, so in the last round it completes the sum.
type leap struct {
	distance          int
	vector, remainder bool // what goes and comes
	extends           bool // the new remainder is the vector from before the round, plus the remainder that comes
}

// leapAt returns the round at a distance of 1, 2, 4 … below the size.
func leapAt(distance, size int) leap {
	last, bit := 2*distance > size, size&distance != 0
	return leap{distance: distance, vector: !last, remainder: bit && size%distance > 0, extends: bit && !last}
}

// doubling returns how many bytes a rank sends in each round of a sum of n numbers by doubling.
func doubling(size, n int) (sent []int) {
	for d := 1; d < size; d *= 2 {
		if l := leapAt(d, size); l.vector && l.remainder {
			sent = append(sent, 8*n)
		} else {
			sent = append(sent, 4*n)
		}
	}
	return sent
}

// double is SumInt32 by doubling.
func (s *route) double(ctx context.Context, r *Ring, v []int32) error {
	if s.remainder == nil {
		s.remainder = make([]int32, maxDoublingLen)
	}
	for d := 1; d < r.size; d *= 2 {
		if err := s.leap(ctx, r, v, leapAt(d, r.size)); err != nil {
			return err
		}
	}
	return nil
}

// leap does one round. Segment 0 is the vector, and segment 1 the remainder.
func (s *route) leap(ctx context.Context, r *Ring, v []int32, l leap) error {
	round := bits.TrailingZeros(uint(l.distance))
	h := Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: Int32, Round: uint32(round), Bytes: uint32(4 * len(v))}
	link, parts, travels := s.links[round], [2][]int32{v, s.remainder[:len(v)]}, [2]bool{l.vector, l.remainder}
	for i, part := range parts {
		if h.Segment = uint32(i); !travels[i] {
			continue
		}
		if err := link.Send(ctx, r.opts.StepTimeout, h, bytesOf(part)); err != nil {
			return r.blame(r.rank+l.distance, round, err)
		}
		r.sent += int64(h.Bytes)
	}
	if l.extends {
		copy(parts[1], v)
	} else {
		parts[1] = v
	}
	for i, part := range parts {
		if h.Segment = uint32(i); !travels[i] {
			continue
		}
		if err := r.merge(ctx, link, h, part, true); err != nil {
			return r.blame(r.rank-l.distance, round, err)
		}
	}
	return nil
}
