package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// tcpSegment is the message size of the bare TCP baseline, in bytes.
const tcpSegment = 512 << 10

// tcpRing is the baseline for the all-reduce benchmark. It passes bytes around a ring over bare TCP, in the same
// pattern as an all-reduce but without adding them. That is about the best that any ring over TCP can reach.
type tcpRing struct {
	ranks       int
	right, left net.Conn
	out, in     []byte
	arrived     chan error // arrived receives nil for each segment that has been read, or an error.
}

// newTCPRing connects a rank to its neighbours. l listens at addresses[rank].
func newTCPRing(ctx context.Context, l net.Listener, addresses []string, rank int) (*tcpRing, error) {
	var d net.Dialer
	right, err := d.DialContext(ctx, "tcp", addresses[(rank+1)%len(addresses)])
	if err != nil {
		return nil, err
	}
	if t, ok := l.(*net.TCPListener); ok {
		err = t.SetDeadline(time.Now().Add(10 * time.Second))
	}
	left, late := l.Accept()
	if err = errors.Join(err, late); err != nil {
		return nil, errors.Join(err, right.Close())
	}
	return &tcpRing{ranks: len(addresses), right: right, left: left}, nil
}

func (r *tcpRing) close() {
	r.right.Close()
	r.left.Close()
}

// pass produces the traffic of an all-reduce of n bytes. In each of 2(ranks-1) rounds, it sends a chunk of n/ranks
// bytes to the next rank and receives a chunk from the previous rank. A segment is sent only after the corresponding
// segment of the previous round has arrived.
func (r *tcpRing) pass(n int64) error {
	r.out, r.in = vector(r.out, int(n)), vector(r.in, int(n))
	chunk := int(n) / r.ranks
	segments := max(1, (chunk+tcpSegment-1)/tcpSegment)
	total := 2 * (r.ranks - 1) * segments
	r.arrived = make(chan error, total)
	go r.receive(total, segments, chunk)
	for t := range total {
		if t >= segments {
			if err := <-r.arrived; err != nil {
				return err
			}
		}
		if _, err := r.right.Write(part(r.out, t, segments, chunk)); err != nil {
			return fmt.Errorf("cannot measure plain TCP as the baseline: %w", err)
		}
	}
	for range segments {
		if err := <-r.arrived; err != nil {
			return err
		}
	}
	return nil
}

func (r *tcpRing) receive(total, segments, chunk int) {
	for t := range total {
		_, err := io.ReadFull(r.left, part(r.in, t, segments, chunk))
		r.arrived <- err
		if err != nil {
			return
		}
	}
}

// part returns the slice of v for segment t, where segments are numbered consecutively across all rounds.
func part(v []byte, t, segments, chunk int) []byte {
	at := t / segments * chunk % (len(v) - chunk + 1)
	s := t % segments
	return v[at+chunk*s/segments : at+chunk*(s+1)/segments]
}
