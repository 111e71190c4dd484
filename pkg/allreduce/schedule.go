package allreduce

import (
	"fmt"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// Schedule lists the messages that one rank sends and receives in one ring all-reduce. A Ring executes the schedule,
// and performance models use it to predict how long the all-reduce takes.
type Schedule struct {
	layout
	hops []ringHop
}

// NewSchedule returns the given rank's schedule for summing n > 0 numbers in a ring of at least two ranks. All ranks
// send the same number of messages.
func NewSchedule(rank, size, n int, o Options) (Schedule, error) {
	if size < 2 {
		return Schedule{}, fmt.Errorf("allreduce: a schedule needs at least 2 members, but the ring has %d", size)
	}
	if rank < 0 || rank >= size {
		return Schedule{}, fmt.Errorf("allreduce: there is no rank %d in a ring of %d members", rank, size)
	}
	if n < 1 {
		return Schedule{}, fmt.Errorf("allreduce: the vector to be summed must have at least 1 element, but its length is %d", n)
	}
	o, err := o.withDefaults(size)
	if err != nil {
		return Schedule{}, fmt.Errorf("allreduce: %w", err)
	}
	return Schedule{newLayout(n, size, o.SegmentBytes/4, o.Window), planHops(rank, size)}, nil
}

// Messages returns the number of messages that the rank sends, which is also the number that it receives.
func (s Schedule) Messages() int { return s.blocks * len(s.hops) * s.segments }

// Ahead returns the number of messages that the rank sends before it first waits to receive. After that, it sends one
// message for each message that it receives.
func (s Schedule) Ahead() int { return s.segments }

// Sent returns the header of the t-th message that the rank sends. Only the fields for the message's position and
// length are set.
func (s Schedule) Sent(t int) ringlink.Header {
	h, _, _, _ := s.message(t, true)
	return h
}

// index returns the sequence number of the message with the Block, Round and Segment of h. The result ok is false if
// any of them is out of range.
func (s Schedule) index(h ringlink.Header) (t int, ok bool) {
	ok = h.Block < uint32(s.blocks) && h.Round < uint32(len(s.hops)) && h.Segment < uint32(s.segments)
	return (int(h.Block)*len(s.hops)+int(h.Round))*s.segments + int(h.Segment), ok
}

// message returns the header of message number t, the range [lo, hi) of the vector that it carries, and the plan for
// its round. It describes an outgoing message if sent is true, and an incoming message otherwise.
func (s Schedule) message(t int, sent bool) (h ringlink.Header, lo, hi int, hop ringHop) {
	segment, round := t%s.segments, t/s.segments%len(s.hops)
	block := t / s.segments / len(s.hops)
	hop = s.hops[round]
	chunk := hop.Recv
	if sent {
		chunk = hop.Send
	}
	lo, hi = s.bounds(block, chunk, segment)
	h = ringlink.Header{Elements: uint64(s.elements), Block: uint32(block), Round: uint32(round), Segment: uint32(segment), Bytes: uint32(4 * (hi - lo))}
	return h, lo, hi, hop
}
