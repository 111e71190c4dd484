package allreduce

import (
	"context"
	"math/bits"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// fold describes one round of an all-reduce for one rank. The vector is split into one chunk per rank. In the round,
// the rank sends a range of chunks to a peer on its right, and receives as many chunks from a peer on its left. The
// field distance is the number of ring positions to each peer. Chunk numbers wrap around modulo the size of the ring.
type fold struct {
	distance   int
	send, recv int  // These are the indexes of the first chunk to send and the first chunk to receive.
	chunks     int  // chunks is the number of chunks that are sent, and also the number that are received.
	reduce     bool // If reduce is true, received chunks are added to the local ones. Otherwise they overwrite them.
}

// folds returns the rounds that one rank runs in an all-reduce by recursive halving.
//
// The first half of the rounds is a reduce-scatter. In each round the rank sends away about half of the partial sums
// that it still holds. In the end, rank r holds the complete sum of chunk r of the vector. The second half is an
// all-gather, in which the number of finished chunks that the rank holds doubles in each round.
func folds(rank, size int) []fold {
	var all []fold
	for d, held := 1<<(bits.Len(uint(size-1))-1), size; d >= 1; d, held = d/2, d {
		all = append(all, fold{distance: d, send: mod(rank+d, size), recv: rank, chunks: held - d, reduce: true})
	}
	for d := 1; d < size; d *= 2 {
		n := min(d, size-d)
		all = append(all, fold{distance: d, send: mod(rank-n+1, size), recv: mod(rank-d-n+1, size), chunks: n})
	}
	return all
}

// Halving returns the number of bytes that a rank sends in each round when n numbers are summed by recursive halving,
// or by recursive doubling if they take at most 8 KiB. It returns nil if a sum of this size can only use the plain ring
// algorithm.
func Halving(rank, size, n int) []int {
	if size < minHalvingRanks || n < 1 || n > maxHalvingLen || rank < 0 || rank >= size {
		return nil
	}
	if n <= maxDoublingLen {
		return doubling(size, n)
	}
	var sent []int
	for _, f := range folds(rank, size) {
		bytes := 0
		for c := range f.chunks {
			lo, hi := part(0, n, size, mod(f.send+c, size))
			bytes += 4 * (hi - lo)
		}
		sent = append(sent, bytes)
	}
	return sent
}

// maxHalvingLen is the largest number of elements that are summed by recursive halving. Halving sends a whole range of
// chunks as one message, so the vector is limited to the maximum message size.
const maxHalvingLen = MaxSegmentBytes / 4

// halve sums v across all ranks by recursive halving, or by recursive doubling if v is short enough.
func (s *route) halve(ctx context.Context, r *Ring, v []int32) error {
	if len(v) <= maxDoublingLen {
		return s.double(ctx, r, v)
	}
	for i, f := range s.folds {
		if err := s.exchange(ctx, r, v, i, f); err != nil {
			return err
		}
	}
	return nil
}

// exchange runs one round of recursive halving: it first sends its chunks and then receives. This order cannot
// deadlock, because the link can buffer everything that a rank sends in one round.
func (s *route) exchange(ctx context.Context, r *Ring, v []int32, round int, f fold) error {
	link := s.links[bits.TrailingZeros(uint(f.distance))]
	h := ringlink.Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: ringlink.Int32, Round: uint32(round)}
	for i, run := range runs(v, r.size, f.send, f.chunks) {
		h.Segment, h.Bytes = uint32(i), uint32(4*len(run))
		if len(run) == 0 {
			continue
		}
		if err := link.Send(ctx, r.opts.StepTimeout, h, bytesOf(run)); err != nil {
			return r.blame(r.rank+f.distance, round, err)
		}
		r.sent += int64(h.Bytes)
	}
	for i, run := range runs(v, r.size, f.recv, f.chunks) {
		h.Segment, h.Bytes = uint32(i), uint32(4*len(run))
		if len(run) == 0 {
			continue
		}
		if err := r.merge(ctx, link, h, run, f.reduce); err != nil {
			return r.blame(r.rank-f.distance, round, err)
		}
	}
	return nil
}

// merge receives one message and checks that it has the expected header. If reduce is true, it adds the payload to the
// given part of the vector. Otherwise it overwrites that part with the payload.
func (r *Ring) merge(ctx context.Context, link ringlink.Link, want ringlink.Header, part []int32, reduce bool) error {
	s, err := link.Recv(ctx, r.opts.StepTimeout)
	if err != nil {
		return err
	}
	defer s.Free()
	if err := check(s, want); err != nil {
		return err
	}
	if reduce {
		add(r.engine, part, s.Payload)
	} else {
		copy(bytesOf(part), s.Payload)
	}
	return nil
}

// runs returns a range of consecutive chunks of v, which is split into one chunk per rank. The range has n chunks, and
// first is the index at which it starts. If the range wraps around the end of v, the result has two slices. Otherwise
// the second slice is nil.
func runs(v []int32, size, first, n int) [2][]int32 {
	from, _ := part(0, len(v), size, first)
	_, to := part(0, len(v), size, mod(first+n-1, size))
	if first+n <= size {
		return [2][]int32{v[from:to]}
	}
	return [2][]int32{v[from:], v[:to]}
}
