// Package linktest helps to test code that uses package allreduce. It provides in-memory links with fault injection,
// and a conformance suite that every implementation of ringlink.Link must pass.
package linktest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// ErrCut is the error that Send and Recv return after a link has been closed or cut by an injected fault.
var ErrCut = errors.New("link cut")

// Mem is an in-memory ringlink.Link for one rank. It does not allocate in steady state.
//
// If Fault is set, it is called before every Send. When it returns an error, the connections to both neighbours are
// cut, as if the rank had crashed.
type Mem struct {
	Fault func(h ringlink.Header) error

	right, left          *edge
	sendTimer, recvTimer *time.Timer
}

// edge is the one-way channel from a rank to its right neighbour.
type edge struct {
	data chan *ringlink.Segment
	free chan *ringlink.Segment
	once sync.Once
	cut  chan struct{}
}

// Ring returns in-memory links that connect size ranks in a ring, in order of rank.
func Ring(size int) []*Mem {
	edges := make([]*edge, size)
	for i := range edges {
		edges[i] = &edge{
			data: make(chan *ringlink.Segment, allreduce.DefaultWindow),
			free: make(chan *ringlink.Segment, 2*allreduce.DefaultWindow),
			cut:  make(chan struct{}),
		}
	}
	links := make([]*Mem, size)
	for i := range links {
		links[i] = &Mem{right: edges[i], left: edges[(i+size-1)%size], sendTimer: stopped(), recvTimer: stopped()}
	}
	return links
}

func stopped() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

// Send implements ringlink.Link.
func (m *Mem) Send(ctx context.Context, wait time.Duration, h ringlink.Header, payload []byte) error {
	if m.Fault != nil {
		if err := m.Fault(h); err != nil {
			m.cut()
			return err
		}
	}
	s := m.right.segment(h, payload)
	m.sendTimer.Reset(wait)
	defer m.sendTimer.Stop()
	select {
	case <-m.right.cut:
		return ErrCut
	default:
	}
	select {
	case m.right.data <- s:
		return nil
	case <-m.right.cut:
		return ErrCut
	case <-m.sendTimer.C:
		return fmt.Errorf("%w, %s", allreduce.ErrTimeout, wait)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Recv implements ringlink.Link.
func (m *Mem) Recv(ctx context.Context, wait time.Duration) (*ringlink.Segment, error) {
	m.recvTimer.Reset(wait)
	defer m.recvTimer.Stop()
	select {
	case s := <-m.left.data: // Deliver segments that have already arrived, even if the link has since been cut.
		return s, nil
	default:
	}
	select {
	case s := <-m.left.data:
		return s, nil
	case <-m.left.cut:
		return nil, ErrCut
	case <-m.right.cut:
		return nil, ErrCut
	case <-m.recvTimer.C:
		return nil, fmt.Errorf("%w, %s", allreduce.ErrTimeout, wait)
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Close cuts the connections to both neighbours.
func (m *Mem) Close() error {
	m.cut()
	return nil
}

func (m *Mem) cut() {
	for _, e := range []*edge{m.right, m.left} {
		e.once.Do(func() { close(e.cut) })
	}
}

// segment copies a header and its payload into a Segment, reusing a freed Segment if there is one.
func (e *edge) segment(h ringlink.Header, payload []byte) *ringlink.Segment {
	var s *ringlink.Segment
	select {
	case s = <-e.free:
	default:
		s = &ringlink.Segment{}
		s.Free = func() {
			select {
			case e.free <- s:
			default:
			}
		}
	}
	s.Header = h
	s.Payload = append(s.Payload[:0], payload...)
	return s
}
