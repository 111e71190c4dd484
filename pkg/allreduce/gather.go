package allreduce

import (
	"context"
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// Gather performs an all-gather. Each rank fills parts[rank] before the call, and Gather fills in the parts of all
// other ranks. The parts may differ in length, but all ranks must pass the same lengths.
//
// Gather sends half as many bytes as a sum over all parts would, in half as many rounds. It fails in the same ways as
// [Ring.SumInt32], but an error leaves parts[rank] intact.
func (r *Ring) Gather(ctx context.Context, parts [][]int32) error {
	switch {
	case len(parts) != r.size:
		return fmt.Errorf("allreduce: Gather got %d parts, but needs one for each of the ring's %d members", len(parts), r.size)
	case r.broken != nil:
		return fmt.Errorf("an earlier all-reduce between these workers already failed: %w", r.broken)
	case r.size == 1:
		return ctx.Err()
	}
	if err := r.finishPacked(ctx); err != nil {
		return err
	}
	g := gather{Ring: r, parts: parts}
	for _, p := range parts {
		g.elements, g.longest = g.elements+len(p), max(g.longest, len(p))
	}
	if r.selector == nil || r.selector.shortcuts == nil {
		return g.run(ctx, &r.plain)
	}
	routes := [2]*route{byRing: &r.plain, byAlternative: r.selector.shortcuts}
	return choose(ctx, r, r.selector.gatherTrials, g.elements, func(algorithm int) error { return g.run(ctx, routes[algorithm]) })
}

// gather holds the state of one all-gather, in which each rank contributes one part of the data. It runs the same
// rounds as the second half of an all-reduce.
//
// Every part is split into the same number of slices. If a round forwards several parts, each of its messages carries
// one slice of each part. The slices are grouped into blocks of at most Options.Window slices. One block goes through
// all rounds together, and the next block follows without a pause.
type gather struct {
	*Ring
	parts             [][]int32
	elements, longest int

	by     *route
	rounds []fold
	// The data is pipelined in blocks. blocks is their number, and segments is the number of slices that each rank's
	// data contributes to one block.
	blocks, segments int
}

func (g *gather) run(ctx context.Context, by *route) (err error) {
	g.by, g.rounds = by, by.folds[len(by.folds)/2:]
	// A message carries one slice from each of the parts that its round forwards. Cut the parts finely enough that this
	// fits the maximum message size, even in the round with the most parts.
	widest := 0
	for _, f := range g.rounds {
		widest = max(widest, f.chunks)
	}
	slices := max(ceilDiv(g.longest, max(g.opts.SegmentBytes/4/widest, 1)), 1)
	g.blocks = ceilDiv(slices, g.opts.Window)
	g.segments = ceilDiv(slices, g.blocks)
	total, legs := g.blocks*len(g.rounds)*g.segments, g.rounds[0].legs(g.size)
	// Sending runs g.segments messages ahead of receiving, so the iterations with a negative t only send.
	for t := -g.segments; t < total && err == nil; t++ {
		for leg := 0; leg < legs && err == nil && t >= 0; leg++ {
			err = g.recv(ctx, t, leg)
		}
		for leg := 0; leg < legs && err == nil && t+g.segments < total; leg++ {
			err = g.send(ctx, t+g.segments, leg)
		}
	}
	g.broken = err
	if err == nil {
		g.done++
	}
	return err
}

// message returns the header, the link and the round of the all-gather's t-th message. The header's Bytes field is left
// unset. In a full mesh a round involves several peers, and leg is the index of the peer.
func (g *gather) message(t, leg int) (ringlink.Header, ringlink.Link, fold) {
	h := ringlink.Header{Generation: g.opts.Generation, Operation: g.done, Elements: uint64(g.elements), Kind: ringlink.Gathered,
		Block: uint32(t / g.segments / len(g.rounds)), Round: uint32(t / g.segments % len(g.rounds)), Segment: uint32(t % g.segments)}
	link, f := g.by.leg(g.rounds[h.Round], leg)
	return h, link, f
}

// slice returns the bytes of one rank's data that the message with header h carries. The schedule of the all-gather
// identifies that data by a chunk number, which slice converts to a rank. The first chunk that a rank sends is its own
// data.
func (g *gather) slice(h ringlink.Header, chunk int) []byte {
	p := g.parts[mod(chunk-g.rounds[0].send+g.rank, g.size)]
	lo, hi := part(0, len(p), g.blocks*g.segments, int(h.Block)*g.segments+int(h.Segment))
	return bytesOf(p[lo:hi])
}

func (g *gather) send(ctx context.Context, t, leg int) error {
	h, link, f := g.message(t, leg)
	g.packed = g.packed[:0]
	for i := range f.chunks {
		g.packed = append(g.packed, g.slice(h, f.send+i)...)
	}
	h.Bytes = uint32(len(g.packed))
	if err := link.Send(ctx, g.opts.StepTimeout, h, g.packed); err != nil {
		return g.blame(g.rank+f.distance, int(h.Round), err)
	}
	g.sent += int64(h.Bytes)
	return nil
}

func (g *gather) recv(ctx context.Context, t, leg int) error {
	h, link, f := g.message(t, leg)
	payload, err := g.payload(ctx, link, h)
	want := 0
	for i := range f.chunks {
		want += len(g.slice(h, f.recv+i))
	}
	if err == nil && len(payload) != want {
		err = fmt.Errorf("%w: it has %d bytes of data, but %d were expected", ringlink.ErrFrame, len(payload), want)
	}
	if err != nil {
		return g.blame(g.rank-f.distance, int(h.Round), err)
	}
	for i := range f.chunks {
		payload = payload[copy(g.slice(h, f.recv+i), payload):]
	}
	return nil
}
