package allreduce

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/numerics/bitpack"
)

// SumPacked is SumInt32 for small integers, such as quantized gradients. Every block of 64 partial sums
// travels in as many bits as it needs, and blocks of zeros do not travel. The rank that finishes a block
// rounds it to a width of 2 to 32 bits, with stochastic rounding, before the all-gather. The result is a
// function of the exact sum alone: it does not depend on the number of ranks or on who contributed what.
// A width of 32 keeps the exact sum. With less, its magnitude must be at most 2^30.
func (r *Ring) SumPacked(ctx context.Context, v []int32, width int) error {
	return r.SumPackedWith(ctx, v, width, nil)
}

// SumPackedWith is SumPacked, and also sums a second vector without rounding it. Both travel in the same
// messages, so they wait for the links only once.
func (r *Ring) SumPackedWith(ctx context.Context, v []int32, width int, exact []int32) error {
	if err := r.start(ctx, operands{v, width, exact}); err != nil {
		return err
	}
	return r.finishPacked(ctx)
}

// StartPacked is SumPacked, but may return before the all-gather. The caller must not touch v until the next
// sum of any kind has returned, which completes this one. If that is StartPacked too, both travel at once.
// All ranks must make the same choice between the two methods.
func (r *Ring) StartPacked(ctx context.Context, v []int32, width int) error {
	return r.start(ctx, operands{v: v, width: width})
}

// operands are the vectors of a packed sum. They travel as one, in which exact begins with a new block.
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

// slice returns the parts of v and exact among n elements of the whole.
func (o operands) slice(from, n int) [2][]int32 {
	clip := func(v []int32, from int) []int32 { return v[min(max(from, 0), len(v)):min(max(from+n, 0), len(v))] }
	return [2][]int32{clip(o.v, from), clip(o.exact, from-(o.len()-len(o.exact)))}
}

func (r *Ring) start(ctx context.Context, o operands) error {
	switch {
	case o.width < 2 || o.width > 32:
		return fmt.Errorf("allreduce: a packed sum of %d bits: must be 2 to 32", o.width)
	case r.broken != nil:
		return fmt.Errorf("the ring broke earlier: %w", r.broken)
	case r.size == 1 || o.len() == 0:
		bitpack.Round(o.v, o.width)
		return cmp.Or(r.finishPacked(ctx), ctx.Err())
	case r.selector != nil:
		return r.selector.startPacked(ctx, r, o)
	}
	return r.startPacked(ctx, &r.plain, o)
}

const (
	// minPiece is the length below which a message costs more than it overlaps.
	minPiece = 1 << 14
	// maxPacked is the number of integers that fit into a message even if they need all of their bits.
	// It leaves room for rounding the length of pieces up.
	maxPacked = MaxSegmentBytes / (2 + 4*bitpack.Block) * (bitpack.Block - 1)
)

// wave is a part of a packed sum that goes through the rounds together, in a few segments. A segment is rows of
// pieces. The pieces of a row belong to the chunks in turn, so that all chunks get their part of a run of zeros:
//
//	segment  0           1
//	piece    0 1 2 3 4 5 6 7 8 9 10 11
//	chunk    0 1 2 0 1 2 0 1 2 0 1  2
//
// A message holds the pieces of one segment that a round sends. The zero wave has no rounds.
type wave struct {
	route
	operands
	header   Header // without Round, Segment and Bytes; Block is the number of the wave
	segments int
	rows     int // of a segment
	length   int // of a piece, in whole blocks; the last pieces may be shorter or empty
	round    int // whose messages this rank has sent, and receives next
}

// cut sets the shape of the waves of the vector, and returns their number. Two waves fill a window.
func (w *wave) cut(size, window int) (waves int) {
	const block = bitpack.Block
	chunks, widest := 0, 0 // in all rounds, and in one
	for _, f := range w.folds {
		chunks, widest = chunks+f.chunks, max(widest, f.chunks)
	}
	blocks := ceilDiv(ceilDiv(w.len(), block), size) // of a chunk
	w.segments = max(min(blocks*block*chunks/len(w.folds)/minPiece, window/2), 1)
	waves = ceilDiv(blocks, w.segments*max(maxPacked/block/widest, 1))
	blocks = ceilDiv(blocks, waves*w.segments)
	w.rows = max(blocks*block/minPiece, 1)
	w.length = ceilDiv(blocks, w.rows) * block
	return waves
}

// piece returns piece i of a segment, among those of some chunks from the first on.
func (w *wave) piece(size, segment, first, chunks, i int) [2][]int32 {
	row := (int(w.header.Block)*w.segments+segment)*w.rows + i/chunks
	return w.slice((row*size+mod(first+i%chunks, size))*w.length, w.length)
}

// message returns the header, the link and the work of a leg of a round.
func (w *wave) message(round, segment, leg int) (Header, Link, fold) {
	link, f := w.leg(w.folds[round], leg)
	h := w.header
	h.Round, h.Segment = uint32(round), uint32(segment)
	return h, link, f
}

// startPacked is StartPacked over a route.
func (r *Ring) startPacked(ctx context.Context, by *route, o operands) error {
	if err := r.finishStriped(ctx); err != nil {
		return err
	}
	// On a link that both use, the rest of a longer all-gather would arrive behind the start of this one.
	if len(r.gathering.folds) > len(by.folds) {
		if err := r.finishPacked(ctx); err != nil {
			return err
		}
	}
	w := wave{route: *by, operands: o,
		header: Header{Generation: r.opts.Generation, Operation: r.done, Elements: uint64(o.len()), Kind: Packed}}
	for i := range w.cut(r.size, r.opts.Window) {
		w.header.Block = uint32(i)
		if err := r.follow(ctx, w); err != nil {
			return err
		}
		if r.opts.Window == 1 { // there is no room for a second wave
			if err := r.finishPacked(ctx); err != nil {
				return err
			}
		}
	}
	r.done++
	return nil
}

// finishPacked completes the packed sum that has been started, if there is one.
func (r *Ring) finishPacked(ctx context.Context) error {
	if err := r.finishStriped(ctx); err != nil {
		return err
	}
	return r.follow(ctx, wave{})
}

// follow runs the all-gather of the last wave and the reduce-scatter of the next one, a round of each in turn.
// Ranks receive in the order in which they send, and are at most a window ahead, so none is stuck for ever.
func (r *Ring) follow(ctx context.Context, next wave) (err error) {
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

// advance receives a round of a wave, and sends each segment on as soon as it has arrived.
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

// sendPacked sends a segment in a round.
func (r *Ring) sendPacked(ctx context.Context, w *wave, round, segment int) error {
	for leg := range w.folds[round].legs(r.size) {
		h, link, f := w.message(round, segment, leg)
		if leg == 0 || f.reduce { // all legs of an all-gather get the same bytes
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

// pack sets r.packed to the chunks of a segment that f sends.
func (r *Ring) pack(w *wave, round, segment int, f fold) {
	defer r.timePacking(time.Now())
	r.packed = r.packed[:0]
	for i := range w.rows * f.chunks {
		piece := w.piece(r.size, segment, f.send, f.chunks, i)
		if round == len(w.folds)/2 { // the all-gather begins with the chunk that this rank has finished
			bitpack.Round(piece[0], w.width)
		}
		r.packed = bitpack.Append(bitpack.Append(r.packed, piece[0]), piece[1])
	}
}

func (r *Ring) timePacking(began time.Time) { r.packing += time.Since(began) }

// recvPacked receives a message of a wave.
func (r *Ring) recvPacked(ctx context.Context, w *wave, want Header, link Link, f fold) error {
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
				return fmt.Errorf("%w: %w", ErrFrame, err)
			}
		}
	}
	if len(rest) > 0 {
		return fmt.Errorf("%w: %d bytes after the packed integers", ErrFrame, len(rest))
	}
	return nil
}

// payload returns the payload of the next segment, which may have any length.
func (r *Ring) payload(ctx context.Context, link Link, want Header) ([]byte, error) {
	got, err := link.Recv(ctx, r.opts.StepTimeout)
	if err != nil {
		return nil, err
	}
	defer got.Free()
	want.Bytes = got.Header.Bytes
	if err := check(got, want); err != nil {
		return nil, err
	}
	r.packed = r.packed[:0]
	for _, p := range got.Payload {
		r.packed = append(r.packed, p...)
	}
	return r.packed, nil
}
