package allreduce

import "fmt"

// Schedule lists the messages of one rank in one sum. A Ring follows it; predictions read it.
type Schedule struct {
	layout
	hops []Hop
}

// NewSchedule returns the messages of a rank in a sum of n > 0 numbers, in a ring of at least
// two. All ranks send equally many.
func NewSchedule(rank, size, n int, o Options) (Schedule, error) {
	if size < 2 || rank < 0 || rank >= size || n < 1 {
		return Schedule{}, fmt.Errorf("allreduce: rank %d of %d sends nothing for a sum of %d numbers", rank, size, n)
	}
	o, err := o.withDefaults(size)
	if err != nil {
		return Schedule{}, fmt.Errorf("allreduce: %w", err)
	}
	return Schedule{newLayout(n, size, o.SegmentBytes/4, o.Window), Plan(rank, size)}, nil
}

// Messages returns how many messages the rank sends. It receives as many.
func (s Schedule) Messages() int { return s.blocks * len(s.hops) * s.segments }

// Ahead returns how many messages the rank sends before it receives one. From then on it sends
// one after each that it has received.
func (s Schedule) Ahead() int { return s.segments }

// Sent describes message t of those that the rank sends: where it belongs and its length.
func (s Schedule) Sent(t int) Header {
	h, _, _, _ := s.message(t, true)
	return h
}

// index returns the number of the message at the position that h names, if there is one.
func (s Schedule) index(h Header) (t int, ok bool) {
	ok = h.Block < uint32(s.blocks) && h.Round < uint32(len(s.hops)) && h.Segment < uint32(s.segments)
	return (int(h.Block)*len(s.hops)+int(h.Round))*s.segments + int(h.Segment), ok
}

// message describes message t of those that are sent or received: its header, the numbers in
// it, from lo to hi, and what to do with them.
func (s Schedule) message(t int, sent bool) (h Header, lo, hi int, hop Hop) {
	segment, round := t%s.segments, t/s.segments%len(s.hops)
	block := t / s.segments / len(s.hops)
	hop = s.hops[round]
	chunk := hop.Recv
	if sent {
		chunk = hop.Send
	}
	lo, hi = s.bounds(block, chunk, segment)
	h = Header{Elements: uint64(s.elements), Block: uint32(block), Round: uint32(round), Segment: uint32(segment), Bytes: uint32(4 * (hi - lo))}
	return h, lo, hi, hop
}
