package allreduce

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// SumPacked is like [Ring.SumInt32], but compresses small integers, such as quantized gradients. Each block of 64
// partial sums is sent in as few bits as it needs, and blocks of zeros are skipped.
//
// Before the all-gather, the finished sums are quantized to width bits with stochastic rounding. The result depends
// only on the exact sum, and not on the number of ranks or on which rank contributed what.
//
// The width must be between 2 and 32. A width of 32 preserves the exact sum. With a smaller width, the magnitude of the
// sum must not exceed 2^30.
func (r *Ring) SumPacked(ctx context.Context, v []int32, width int) error {
	return r.SumPackedWith(ctx, v, width, nil)
}

// SumPackedWith is like [Ring.SumPacked], but also sums a second vector, the argument exact, without rounding it. Both
// vectors are sent in the same messages, so the network latency is paid only once.
func (r *Ring) SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error {
	if err := r.start(ctx, operands{v, width, exact}); err != nil {
		return err
	}
	return r.finishPacked(ctx)
}

// StartPacked is like [Ring.SumPacked], but may return before the all-gather has finished. The next sum of any kind
// completes it, and the caller must not touch v until that next call has returned. If the next call is also
// StartPacked, the two sums overlap on the network.
//
// All ranks must make the same choice between StartPacked and SumPacked.
func (r *Ring) StartPacked(ctx context.Context, v []int32, width int) error {
	return r.start(ctx, operands{v: v, width: width})
}

// operands holds the two vectors of a bit-packed all-reduce. The sum of the vector v is rounded to the given bit width,
// and the sum of the vector named exact is not rounded. The two are sent as one concatenated vector, in which the
// second starts at a bit-packing block boundary.
type operands struct {
	v     []int32
	width int
	exact []int32
}

func (o operands) len() int {
	if len(o.exact) == 0 {
		return len(o.v)
	}
	return ceilDiv(len(o.v), bitpack.Block)*bitpack.Block + len(o.exact)
}

// slice selects n elements, at the given offset, in the concatenation of the two vectors. It returns the part of each
// vector that falls into this range: first that of the rounded vector, and then that of the exact vector.
func (o operands) slice(from, n int) [2][]int32 {
	clip := func(v []int32, from int) []int32 { return v[min(max(from, 0), len(v)):min(max(from+n, 0), len(v))] }
	return [2][]int32{clip(o.v, from), clip(o.exact, from-(o.len()-len(o.exact)))}
}

func (r *Ring) start(ctx context.Context, o operands) error {
	switch {
	case o.width < 2 || o.width > 32:
		return fmt.Errorf("allreduce: cannot pack a sum into %d bits: the width must be 2 to 32", o.width)
	case r.broken != nil:
		return fmt.Errorf("an earlier all-reduce between these workers already failed: %w", r.broken)
	case r.size == 1 || o.len() == 0:
		bitpack.Round(o.v, o.width)
		return cmp.Or(r.finishPacked(ctx), ctx.Err())
	case r.selector != nil:
		return r.selector.startPacked(ctx, r, o)
	}
	return r.startPacked(ctx, &r.plain, o)
}

const (
	// minPiece is the smallest number of elements that is worth a separate message. Below it, the overhead of a message
	// outweighs the gain from pipelining.
	minPiece = 1 << 14
	// maxPacked is the number of integers that fit into one bit-packed message, even if each needs all 32 bits. It
	// leaves a margin, because the pieces that make up a message are rounded up in length.
	maxPacked = MaxSegmentBytes / (2 + 4*bitpack.Block) * (bitpack.Block - 1)
)

// wave is a part of a bit-packed vector that passes through the rounds of the all-reduce as a unit. It is split into a
// few segments for pipelining.
//
// Each segment consists of rows, and each row has one piece per chunk. Interleaving the chunks in this way spreads a
// long run of zeros, which is cheap to send, evenly over all chunks:
//
//	segment  0           1
//	piece    0 1 2 3 4 5 6 7 8 9 10 11
//	chunk    0 1 2 0 1 2 0 1 2 0 1  2
//
// A message carries those pieces of one segment whose chunks are sent in the current round. The zero value is an empty
// wave without rounds.
type wave struct {
	route
	operands
	// header is the template for the headers of the messages that carry this part of the vector. Its Block field is the
	// index of the part, and its Round, Segment and Bytes fields are unset.
	header   ringlink.Header
	segments int
	rows     int // rows is the number of pieces that each chunk has within one segment.
	// length is the number of elements in a piece, a multiple of bitpack.Block. The last pieces of the vector may be
	// shorter or empty.
	length int
	round  int // round is the current round: this rank has sent its messages, but not yet received any.
}

// cut decides how to split the vector into waves, the parts that are pipelined through the all-reduce one after
// another. It sets w.segments, w.rows and w.length, and returns the number of waves. Two waves are in flight at once,
// so each may use only half of the window of messages in flight.
func (w *wave) cut(size, window int) (waves int) {
	const block = bitpack.Block
	// chunks is the total number of chunks sent in all rounds, and widest is the largest number sent in one round.
	chunks, widest := 0, 0
	for _, f := range w.folds {
		chunks, widest = chunks+f.chunks, max(widest, f.chunks)
	}
	blocks := ceilDiv(ceilDiv(w.len(), block), size) // This is the number of bit-packing blocks in one chunk.
	w.segments = max(min(blocks*block*chunks/len(w.folds)/minPiece, window/2), 1)
	waves = ceilDiv(blocks, w.segments*max(maxPacked/block/widest, 1))
	blocks = ceilDiv(blocks, waves*w.segments)
	w.rows = max(blocks*block/minPiece, 1)
	w.length = ceilDiv(blocks, w.rows) * block
	return waves
}

// piece returns the i-th piece of the data that a message carries, as one slice of the rounded vector and one slice of
// the exact vector. The message is identified by its segment and by its range of chunks: first is the index of the
// first chunk, and chunks is their number.
func (w *wave) piece(size, segment, first, chunks, i int) [2][]int32 {
	row := (int(w.header.Block)*w.segments+segment)*w.rows + i/chunks
	return w.slice((row*size+mod(first+i%chunks, size))*w.length, w.length)
}

// message returns the header, the link and the chunks to exchange for one segment of a round. In a full mesh a round
// involves several peers, and leg selects one of them.
func (w *wave) message(round, segment, leg int) (ringlink.Header, ringlink.Link, fold) {
	link, f := w.leg(w.folds[round], leg)
	h := w.header
	h.Round, h.Segment = uint32(round), uint32(segment)
	return h, link, f
}

// startPacked starts a packed sum over the given route. It leaves the all-gather of the last wave unfinished, for the
// next operation to complete.
func (r *Ring) startPacked(ctx context.Context, by *route, o operands) error {
	if err := r.finishStriped(ctx); err != nil {
		return err
	}
	// If the previous sum is unfinished and uses an algorithm with more rounds than this sum does, finish it first.
	// Otherwise the last messages of the previous all-gather could arrive after the first messages of this one, on a
	// link that both algorithms use.
	if len(r.gathering.folds) > len(by.folds) {
		if err := r.finishPacked(ctx); err != nil {
			return err
		}
	}
	w := wave{route: *by, operands: o,
		header: ringlink.Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(o.len()), Kind: ringlink.Packed}}
	for i := range w.cut(r.size, r.opts.Window) {
		w.header.Block = uint32(i)
		if err := r.overlapWaves(ctx, w); err != nil {
			return err
		}
		if r.opts.Window == 1 { // Only one message may be in flight, so consecutive parts of the vector cannot overlap.
			if err := r.finishPacked(ctx); err != nil {
				return err
			}
		}
	}
	r.done++
	return nil
}

// finishPacked completes the packed sum that an earlier call left unfinished, if there is one.
func (r *Ring) finishPacked(ctx context.Context) error {
	if err := r.finishStriped(ctx); err != nil {
		return err
	}
	return r.overlapWaves(ctx, wave{})
}

// overlapWaves pipelines two consecutive waves (parts of the vector). It runs the all-gather of the previous wave and
// the reduce-scatter of the next wave, alternating between their rounds. This cannot deadlock, because all ranks
// receive in the order in which they send, and no rank is more than Options.Window messages ahead.
func (r *Ring) overlapWaves(ctx context.Context, next wave) (err error) {
	last, half := r.gathering, len(next.folds)/2
	r.gathering = wave{}
	for segment := 0; segment < next.segments && err == nil; segment++ {
		err = r.sendPacked(ctx, &next, 0, segment)
	}
	for err == nil && (last.round < len(last.folds) || next.round < half) {
		if last.round < len(last.folds) {
			err = r.advance(ctx, &last)
		}
		if err == nil && next.round < half {
			err = r.advance(ctx, &next)
		}
	}
	if err != nil {
		r.broken = err
		return err
	}
	r.gathering = next
	return nil
}

// advance receives the wave's current round. It forwards each segment for the next round as soon as that segment has
// arrived.
func (r *Ring) advance(ctx context.Context, w *wave) error {
	for segment := range w.segments {
		for leg := range w.folds[w.round].legs(r.size) {
			h, link, f := w.message(w.round, segment, leg)
			if err := r.recvPacked(ctx, w, h, link, f); err != nil {
				return r.blame(r.rank-f.distance, w.round, err)
			}
		}
		if w.round+1 == len(w.folds) {
			continue
		}
		if err := r.sendPacked(ctx, w, w.round+1, segment); err != nil {
			return err
		}
	}
	w.round++
	return nil
}

// sendPacked bit-packs one segment of a wave and sends it to the peers of the given round.
func (r *Ring) sendPacked(ctx context.Context, w *wave, round, segment int) error {
	for leg := range w.folds[round].legs(r.size) {
		h, link, f := w.message(round, segment, leg)
		if leg == 0 || f.reduce { // In an all-gather every peer gets the same bytes, so pack them only once.
			r.pack(w, round, segment, f)
		}
		h.Bytes = uint32(len(r.packed))
		if err := link.Send(ctx, r.opts.StepTimeout, h, r.packed); err != nil {
			return r.blame(r.rank+f.distance, round, err)
		}
		r.sent += int64(h.Bytes)
	}
	return nil
}

// pack bit-packs one outgoing message into r.packed. The message holds one segment of the chunks that the given round
// sends.
func (r *Ring) pack(w *wave, round, segment int, f fold) {
	defer r.timePacking(time.Now())
	r.packed = r.packed[:0]
	for i := range w.rows * f.chunks {
		piece := w.piece(r.size, segment, f.send, f.chunks, i)
		// The all-gather begins with the chunk whose sum this rank has completed, so round that chunk now.
		if round == len(w.folds)/2 {
			bitpack.Round(piece[0], w.width)
		}
		r.packed = bitpack.Append(bitpack.Append(r.packed, piece[0]), piece[1])
	}
}

func (r *Ring) timePacking(began time.Time) { r.packing += time.Since(began) }

// recvPacked receives one bit-packed message and unpacks it into the wave's vectors. It adds the values during the
// reduce-scatter, and overwrites them during the all-gather.
func (r *Ring) recvPacked(ctx context.Context, w *wave, want ringlink.Header, link ringlink.Link, f fold) error {
	rest, err := r.payload(ctx, link, want)
	if err != nil {
		return err
	}
	defer r.timePacking(time.Now())
	unpack := bitpack.Decode
	if f.reduce {
		unpack = bitpack.Add
	}
	for i := range w.rows * f.chunks {
		for _, part := range w.piece(r.size, int(want.Segment), f.recv, f.chunks, i) {
			if rest, err = unpack(part, rest); err != nil {
				return fmt.Errorf("%w: %w", ringlink.ErrFrame, err)
			}
		}
	}
	if len(rest) > 0 {
		return fmt.Errorf("%w: it has %d extra bytes after the packed integers", ringlink.ErrFrame, len(rest))
	}
	return nil
}

// payload receives the next segment, checks every header field except the length against want, and returns the payload.
// The result aliases r.packed, so it is valid only until the next message is sent or received.
func (r *Ring) payload(ctx context.Context, link ringlink.Link, want ringlink.Header) ([]byte, error) {
	got, err := link.Recv(ctx, r.opts.StepTimeout)
	if err != nil {
		return nil, err
	}
	defer got.Free()
	want.Bytes = got.Header.Bytes
	if err := check(got, want); err != nil {
		return nil, err
	}
	r.packed = append(r.packed[:0], got.Payload...)
	return r.packed, nil
}
