package allreduce

import (
	"context"
	"math/bits"
)

// fold is one round of a sum by halving: a rank sends some chunks to the one that is distance to
// the right of it, and receives as many from the same distance to the left. Chunks are counted
// mod size.
type fold struct {
	distance   int
	send, recv int  // the first chunks that go and come
	chunks     int  // how many
	reduce     bool // add what comes to what is held; if false it replaces it
}

// folds returns the rounds of one rank. In the first half, each rank gives away the sums that
// farther ranks will finish, half of what it holds each time, until it holds the whole sum of
// chunk rank. In the second half the sums return, twice as many each time.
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

// Halving returns how many bytes a rank sends in each round of a sum of n numbers by halving, or by
// doubling if they take at most 8 KiB. It returns nil if such a sum always goes round the ring.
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

// maxHalvingLen is the longest vector that is summed by halving: a run of chunks is one message.
const maxHalvingLen = MaxSegmentBytes / 4

// halve is SumInt32 by halving, or by doubling if v is short enough.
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

// exchange does one round. What a rank sends in it fits into the link, so nobody waits for a
// neighbour that waits as well.
func (s *route) exchange(ctx context.Context, r *Ring, v []int32, round int, f fold) error {
	link := s.links[bits.TrailingZeros(uint(f.distance))]
	h := Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(len(v)), Kind: Int32, Round: uint32(round)}
	for i, run := range runs(v, r.size, f.send, f.chunks) {
		if h.Segment, h.Bytes = uint32(i), uint32(4*len(run)); len(run) == 0 {
			continue
		}
		if err := link.Send(ctx, r.opts.StepTimeout, h, bytesOf(run)); err != nil {
			return r.blame(r.rank+f.distance, round, err)
		}
		r.sent += int64(h.Bytes)
	}
	for i, run := range runs(v, r.size, f.recv, f.chunks) {
		if h.Segment, h.Bytes = uint32(i), uint32(4*len(run)); len(run) == 0 {
			continue
		}
		if err := r.merge(ctx, link, h, run, f.reduce); err != nil {
			return r.blame(r.rank-f.distance, round, err)
		}
	}
	return nil
}

// merge receives a segment and adds it to part, or replaces part by it.
func (r *Ring) merge(ctx context.Context, link Link, want Header, part []int32, reduce bool) error {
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
		replace(part, s.Payload)
	}
	return nil
}

// runs returns n of the size chunks of v, from the given one on: one run, and a second if they go
// on at the beginning of v.
func runs(v []int32, size, first, n int) [2][]int32 {
	from, _ := part(0, len(v), size, first)
	_, to := part(0, len(v), size, mod(first+n-1, size))
	if first+n <= size {
		return [2][]int32{v[from:to]}
	}
	return [2][]int32{v[from:], v[:to]}
}
