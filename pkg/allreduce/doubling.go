package allreduce

import (
	"context"
	"math/bits"
)

// maxDoublingLen is the largest number of elements that are summed by recursive doubling, which sends the whole vector
// in every round. Sending these 8 KiB takes 66 µs at 1 Gbit/s, which is about the latency of a round without data.
const maxDoublingLen = 2048

// doublingRound describes one round of an all-reduce by recursive doubling. In each round, a rank sends whole vectors
// to the rank that is distance positions to its right.
//
// Before the round, a rank's vector holds the sum over distance consecutive ranks, ending with the rank itself. If the
// size of the ring is not a power of two, the rank also keeps a second vector, the remainder, which holds the sum over
// the last (size mod distance) ranks. The remainder that a rank receives covers the ranks just before those in its own
// vector, so in the last round it completes the sum.
type doublingRound struct {
	distance          int
	vector, remainder bool // These flags select whether the vector and the remainder are exchanged in this round.
	extends           bool // If extends is true, the new remainder is the vector from before this round plus the received remainder.
}

// doublingRoundAt returns the round of recursive doubling for the given distance, which must be a power of two below
// size.
func doublingRoundAt(distance, size int) doublingRound {
	last, bit := 2*distance > size, size&distance != 0
	return doublingRound{distance: distance, vector: !last, remainder: bit && size%distance > 0, extends: bit && !last}
}

// doubling returns the number of bytes that a rank sends in each round when size ranks sum n numbers by recursive
// doubling.
func doubling(size, n int) (sent []int) {
	for d := 1; d < size; d *= 2 {
		if l := doublingRoundAt(d, size); l.vector && l.remainder {
			sent = append(sent, 8*n)
		} else {
			sent = append(sent, 4*n)
		}
	}
	return sent
}

// double sums v across all ranks by recursive doubling, which takes log2(size) rounds.
func (s *route) double(ctx context.Context, r *Ring, v []int32) error {
	if s.remainder == nil {
		s.remainder = make([]int32, maxDoublingLen)
	}
	for d := 1; d < r.size; d *= 2 {
		if err := s.exchangeWhole(ctx, r, v, doublingRoundAt(d, r.size)); err != nil {
			return err
		}
	}
	return nil
}

// exchangeWhole runs one round of recursive doubling. It sends the vector as segment 0 and the remainder as segment 1,
// if the round calls for them, and then adds the segments that it receives.
func (s *route) exchangeWhole(ctx context.Context, r *Ring, v []int32, l doublingRound) error {
	round := bits.TrailingZeros(uint(l.distance))
	h := Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: Int32, Round: uint32(round), Bytes: uint32(4 * len(v))}
	link, parts, travels := s.links[round], [2][]int32{v, s.remainder[:len(v)]}, [2]bool{l.vector, l.remainder}
	for i, part := range parts {
		h.Segment = uint32(i)
		if !travels[i] {
			continue
		}
		if err := link.Send(ctx, r.opts.StepTimeout, h, bytesOf(part)); err != nil {
			return r.blame(r.rank+l.distance, round, err)
		}
		r.sent += int64(h.Bytes)
	}
	// Choose where the received remainder is added: to the new remainder, which starts as a copy of v, or else directly
	// to v.
	if l.extends {
		copy(parts[1], v)
	} else {
		parts[1] = v
	}
	for i, part := range parts {
		h.Segment = uint32(i)
		if !travels[i] {
			continue
		}
		if err := r.merge(ctx, link, h, part, true); err != nil {
			return r.blame(r.rank-l.distance, round, err)
		}
	}
	return nil
}
