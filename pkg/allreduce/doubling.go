package allreduce

import (
	"context"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// maxDoublingLen is the largest number of elements that are summed by recursive doubling, which sends the whole vector
// in every round. Sending these 8 KiB takes 66 µs at 1 Gbit/s, which is about the latency of a round without data.
const maxDoublingLen = 2048

// doublingRound describes one round of an all-reduce by recursive doubling. In each round, a rank sends whole vectors
// to a peer further along the ring. The field distance is the number of positions between the two.
//
// Before the round, a rank's vector holds the sum over a window of consecutive ranks that ends with the rank itself.
// The window is distance ranks long. If the size of the ring is not a power of two, the rank also keeps a second
// partial sum, the remainder, whose window is (size mod distance) ranks long. The remainder that a rank receives covers
// the ranks just before its own window, so in the last round it completes the sum.
type doublingRound struct {
	distance int
	// These flags select which partial sums are exchanged in this round: the main vector, and the remainder, a second
	// sum that is needed if the ring's size is not a power of two.
	vector, remainder bool
	// extends is true if this round replaces the remainder (the second partial sum). Its new value is the received
	// remainder, plus the main vector as it was before the round.
	extends bool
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
	h := ringlink.Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: ringlink.Int32, Round: uint32(round), Bytes: uint32(4 * len(v))}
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
	// If this round builds a new remainder (the second partial sum), start it as a copy of v, to which the received
	// remainder is then added. Otherwise add the received remainder directly to v.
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
