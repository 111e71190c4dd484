package allreduce

import (
	"context"
	"fmt"
)

// Gather is an all-gather: every rank has filled parts[rank], and gets the other parts. The parts may differ in length,
// but all ranks must give the same lengths. A rank sends half as many bytes as in a sum of all parts, in half as many
// rounds. Errors are as in SumInt32, but leave parts[rank] intact.
func (r *Ring) Gather(ctx context.Context, parts [][]int32) error {
	switch {
	case len(parts) != r.size:
		return fmt.Errorf("allreduce: %d parts for a ring of %d", len(parts), r.size)
	case r.broken != nil:
		return fmt.Errorf("the ring broke earlier: %w", r.broken)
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

// gather is one Gather under way. It takes the second half of the rounds of a sum. Every part is cut into the same
// number of slices, and a message holds one slice of each part that its round sends. As in a sum, a block of up to
// a window of slices goes through the rounds together, and the next block follows without a pause.
type gather struct {
	*Ring
	parts             [][]int32
	elements, longest int

	by               *route
	rounds           []fold
	blocks, segments int // segments is the number of slices in a block
}

func (g *gather) run(ctx context.Context, by *route) (err error) {
	g.by, g.rounds = by, by.folds[len(by.folds)/2:]
	widest := 0
	for _, f := range g.rounds {
		widest = max(widest, f.chunks)
	}
	slices := max(ceilDiv(g.longest, max(g.opts.SegmentBytes/4/widest, 1)), 1)
	g.blocks = ceilDiv(slices, g.opts.Window)
	g.segments = ceilDiv(slices, g.blocks)
	total, legs := g.blocks*len(g.rounds)*g.segments, g.rounds[0].legs(g.size)
	for t := -g.segments; t < total && err == nil; t++ {
		for leg := 0; leg < legs && err == nil && t >= 0; leg++ {
			err = g.recv(ctx, t, leg)
		}
		for leg := 0; leg < legs && err == nil && t+g.segments < total; leg++ {
			err = g.send(ctx, t+g.segments, leg)
		}
	}
	if g.broken = err; err == nil {
		g.done++
	}
	return err
}

// message returns the header without Bytes, the link and the round of a leg of message t.
func (g *gather) message(t, leg int) (Header, Link, fold) {
	h := Header{Generation: g.opts.Generation, Operation: g.done, Elements: uint64(g.elements), Kind: Gathered,
		Block: uint32(t / g.segments / len(g.rounds)), Round: uint32(t / g.segments % len(g.rounds)), Segment: uint32(t % g.segments)}
	link, f := g.by.leg(g.rounds[h.Round], leg)
	return h, link, f
}

// slice returns what a message holds of a chunk. The part of a rank takes the place of the chunk that it sends first.
func (g *gather) slice(h Header, chunk int) []byte {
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
		err = fmt.Errorf("%w: payload bytes %d, want %d", ErrFrame, len(payload), want)
	}
	if err != nil {
		return g.blame(g.rank-f.distance, int(h.Round), err)
	}
	for i := range f.chunks {
		payload = payload[copy(g.slice(h, f.recv+i), payload):]
	}
	return nil
}
