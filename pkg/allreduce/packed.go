package allreduce

import (
	"context"
	"fmt"
	"math/bits"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/bitpack"
)

// SumPacked is SumInt32 for small integers, such as quantized gradients. Every block of 64 partial sums
// travels in as many bits as it needs, and blocks of zeros do not travel. The rank that finishes a block
// rounds it to a width of 2 to 32 bits, with stochastic rounding, before the all-gather. The result is a
// function of the exact sum alone: it does not depend on the number of ranks or on who contributed what.
// A width of 32 keeps the exact sum. With less, its magnitude must be at most 2^30.
func (r *Ring) SumPacked(ctx context.Context, v []int32, width int) error {
	switch {
	case width < 2 || width > 32:
		return fmt.Errorf("allreduce: a packed sum of %d bits: must be 2 to 32", width)
	case r.broken != nil:
		return fmt.Errorf("the ring broke earlier: %w", r.broken)
	case r.size == 1 || len(v) == 0:
		bitpack.Round(v, width)
		return ctx.Err()
	case r.selector != nil:
		return r.selector.sumPacked(ctx, r, v, width)
	}
	return r.sumPacked(ctx, &r.plain, v, width)
}

const (
	// minPiece is the length below which a message costs more than it overlaps.
	minPiece = 1 << 14
	// maxPacked is the number of integers that fit into a message even if they need all of their bits.
	maxPacked = MaxSegmentBytes / (2 + 4*bitpack.Block) * bitpack.Block
)

// packedSum is one SumPacked under way. The vector is cut into pieces of whole blocks, which belong
// to the chunks in turn, so that all chunks get their part of a run of zeros:
//
//	piece   0 1 2 3 4 5 6 7 8
//	chunk   0 1 2 0 1 2 0 1 2
//
// A message holds some of the pieces of a round.
type packedSum struct {
	*Ring
	v      []int32
	width  int
	pieces int // of a chunk
	length int // of a piece; the last ones may be shorter or empty
}

// packedBuffers is the memory of packed sums. It grows to what they need.
type packedBuffers struct {
	message []byte
	piece   []int32
}

// sumPacked is SumPacked over a route.
func (r *Ring) sumPacked(ctx context.Context, by *route, v []int32, width int) error {
	s := packedSum{Ring: r, v: v, width: width, pieces: max(len(v)/(r.size*minPiece), 1)}
	s.length = ceilDiv(ceilDiv(len(v), bitpack.Block), s.pieces*r.size) * bitpack.Block
	for round, f := range by.folds {
		if round == len(by.folds)/2 { // the all-gather begins with the chunk that this rank has finished
			for i := range s.pieces {
				bitpack.Round(s.piece(f.send, 1, i), width)
			}
		}
		if r.broken = s.exchange(ctx, by.links[bits.TrailingZeros(uint(f.distance))], round, f); r.broken != nil {
			return r.broken
		}
	}
	r.done++
	return nil
}

// piece returns piece i of some chunks, from the first on.
func (s *packedSum) piece(first, chunks, i int) []int32 {
	from := (i/chunks*s.size + mod(first+i%chunks, s.size)) * s.length
	return s.v[min(from, len(s.v)):min(from+s.length, len(s.v))]
}

// exchange does one round. As in the ring, a rank sends at most a window of messages ahead of those that it receives.
func (s *packedSum) exchange(ctx context.Context, link Link, round int, f fold) error {
	pieces, window := s.pieces*f.chunks, s.opts.Window
	each := min(max(ceilDiv(pieces, window), ceilDiv(minPiece, s.length)), maxPacked/s.length)
	h := Header{Generation: s.opts.Generation, Operation: s.done, Elements: uint64(len(s.v)), Kind: Packed, Round: uint32(round)}
	for t, messages := 0, ceilDiv(pieces, each); t < messages+window; t++ {
		if due := t - window; due >= 0 {
			h.Segment = uint32(due)
			if err := s.recv(ctx, link, h, f, due*each, min((due+1)*each, pieces)); err != nil {
				return s.blame(s.rank-f.distance, round, err)
			}
		}
		if h.Segment = uint32(t); t < messages {
			if err := s.send(ctx, link, h, f, t*each, min((t+1)*each, pieces)); err != nil {
				return s.blame(s.rank+f.distance, round, err)
			}
		}
	}
	return nil
}

// send sends pieces from to to, exclusive, of a round.
func (s *packedSum) send(ctx context.Context, link Link, h Header, f fold, from, to int) error {
	b := &s.buffers
	b.message = b.message[:0]
	for i := from; i < to; i++ {
		b.message = bitpack.Append(b.message, s.piece(f.send, f.chunks, i))
	}
	h.Bytes = uint32(len(b.message))
	if err := link.Send(ctx, s.opts.StepTimeout, h, b.message); err != nil {
		return err
	}
	s.sent += int64(h.Bytes)
	return nil
}

// recv receives pieces from to to, exclusive, of a round.
func (s *packedSum) recv(ctx context.Context, link Link, want Header, f fold, from, to int) error {
	rest, err := s.message(ctx, link, want)
	for i := from; i < to && err == nil; i++ {
		piece := s.piece(f.recv, f.chunks, i)
		into := piece
		if f.reduce {
			s.buffers.piece = slices.Grow(s.buffers.piece[:0], len(piece))
			into = s.buffers.piece[:len(piece)]
		}
		if rest, err = bitpack.Decode(into, rest); err != nil {
			return fmt.Errorf("%w: %w", ErrFrame, err)
		}
		if f.reduce {
			s.engine.AddInt(piece, into)
		}
	}
	if err == nil && len(rest) > 0 {
		return fmt.Errorf("%w: %d bytes after the packed integers", ErrFrame, len(rest))
	}
	return err
}

// message returns the payload of the next segment, which may have any length.
func (s *packedSum) message(ctx context.Context, link Link, want Header) ([]byte, error) {
	got, err := link.Recv(ctx, s.opts.StepTimeout)
	if err != nil {
		return nil, err
	}
	defer got.Free()
	want.Bytes = got.Header.Bytes
	if err := check(got, want); err != nil {
		return nil, err
	}
	b := &s.buffers
	b.message = b.message[:0]
	for _, p := range got.Payload {
		b.message = append(b.message, p...)
	}
	return b.message, nil
}
