package allreduce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// Conn connects one rank to its two neighbours in a ring. It implements [Link] with two gRPC streams: one that this
// rank opened to its right neighbour, and one that the left neighbour opened to this rank. A Conn belongs to a single
// generation, that is, to one fixed set of ring members.
//
//	Send -> stream .....> stream -> reader -> in -> Recv
//	          watcher (detects the end of the stream to the right)
//
// During a sum, the reader goroutine writes payloads directly into the vector, and only their headers pass through the
// channel in (inplace.go).
//
// A Conn starts out open and ends up either broken or closed. Once it is broken, both Send and Recv return the first
// error. In both cases the Conn ends its streams cleanly, so the neighbours can distinguish a rank that has left from a
// crashed process or a network failure.
type Conn struct {
	m      Membership
	linger time.Duration
	// join opens an additional ring connection, with the same hub and dial settings as this Conn.
	join func(ctx context.Context, m Membership) (*Conn, error)
	hub  *Hub
	// spin is how long Recv busy-polls shared memory before it sleeps. Polling pays off because a wakeup takes longer
	// than most waits. The value is zero if there are more ranks than CPUs, because polling would then take CPU time
	// from other ranks.
	spin time.Duration

	right *wireRight
	// sending acts as a lock on the outgoing stream. It holds an element while a Send is running, and permanently once
	// the stream has ended.
	sending   chan struct{}
	rightGone chan struct{} // rightGone is closed when the right neighbour has left the ring cleanly.
	rightOver chan struct{} // rightOver is closed when the stream to the right neighbour has ended, cleanly or not.

	left     *wireLeft
	in       chan *ringlink.Segment
	inPlace  *inPlace
	leftErr  error         // leftErr is the reason why the incoming stream ended. Read it only after the channel in is closed.
	leftCame chan struct{} // leftCame is closed when the left neighbour has connected.
	leftGone chan struct{} // leftGone is closed when the left neighbour has left the ring cleanly.

	broken  chan struct{} // closed by fail
	closing chan struct{} // closed by Close
	work    sync.WaitGroup

	sendTimer, recvTimer *time.Timer

	mu           sync.Mutex // mu guards the fields below.
	cause        error      // cause is the first error that broke the connection, or nil.
	closed       bool
	leftAttached bool         // leftAttached is true once a left neighbour has been admitted.
	auxiliary    []*Conn      // auxiliary holds the extra connections that break and close together with this Conn.
	notified     chan<- error // notified, if not nil, receives the error that breaks the connection.
	activeSend   send         // activeSend holds the context and the deadline of the Send call in progress, if there is one.
}

// send holds the context and the deadline of a Send call in progress. The zero value means that no Send is running.
type send struct {
	ctx   context.Context
	wait  time.Duration
	until time.Time
}

func newConn(m Membership, linger time.Duration) *Conn {
	c := &Conn{
		m: m, linger: linger,
		sending:   make(chan struct{}, 1),
		in:        make(chan *ringlink.Segment, DefaultWindow),
		rightGone: make(chan struct{}),
		rightOver: make(chan struct{}),
		leftCame:  make(chan struct{}),
		leftGone:  make(chan struct{}),
		broken:    make(chan struct{}),
		closing:   make(chan struct{}),
		recvTimer: time.NewTimer(time.Hour),
	}
	// Busy-poll only if every rank can have its own CPU. Unlike NumCPU, GOMAXPROCS respects the CPU limit of a
	// container.
	if len(m.Members) <= min(runtime.GOMAXPROCS(0), runtime.NumCPU()) {
		c.spin = 5 * time.Millisecond
	}
	c.recvTimer.Stop()
	c.sendTimer = time.AfterFunc(time.Hour, c.checkSendDeadline)
	c.sendTimer.Stop()
	return c
}

// Ring returns a Ring that communicates over this connection. It overrides opts.Generation and opts.Members with the
// values from the connection's Membership.
func (c *Conn) Ring(opts Options) (*Ring, error) {
	opts.Generation, opts.Members = c.m.Generation, c.m.names()
	if c.m.onOneMachine() {
		opts.SegmentBytes = cmp.Or(opts.SegmentBytes, localSegmentBytes)
		opts.Window = cmp.Or(opts.Window, localWindow)
	}
	r, err := New(c.m.Rank, len(c.m.Members), c, opts)
	if err == nil && r.size > 1 {
		r.selector = &selector{conn: c, trials: map[int]*trial{}, packedTrials: map[int]*trial{}, gatherTrials: map[int]*trial{}}
	}
	return r, err
}

// Send implements [Link.Send]. It writes directly from payload to avoid a copy.
func (c *Conn) Send(ctx context.Context, wait time.Duration, h ringlink.Header, payload []byte) error {
	if len(payload) > MaxSegmentBytes || int(h.Bytes) != len(payload) {
		return c.fail(fmt.Errorf("allreduce: cannot send a segment of %d bytes whose header says %d: the sizes must match, and be at most %d", len(payload), h.Bytes, MaxSegmentBytes))
	}
	if err := c.ended(); err != nil {
		return err
	}
	select {
	case c.sending <- struct{}{}:
	case <-c.broken:
		return c.ended()
	case <-c.closing:
		return ErrClosed
	}
	// The stream's send takes no deadline, so a timer breaks the connection if the send blocks for too long.
	c.setActiveSend(send{ctx, wait, time.Now().Add(wait)})
	c.sendTimer.Reset(min(wait, sendCheckInterval))
	err := c.right.send(h, payload)
	c.sendTimer.Stop()
	c.setActiveSend(send{})
	<-c.sending
	if err != nil {
		return c.sendFailed(err)
	}
	c.hub.segments.Add(1)
	return nil
}

// sendCheckInterval is how often a blocked Send checks whether it has timed out or been cancelled.
const sendCheckInterval = 20 * time.Millisecond

func (c *Conn) setActiveSend(s send) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.activeSend = s
}

// checkSendDeadline runs on a timer while a Send is in progress. If the Send has timed out or its context is cancelled,
// checkSendDeadline breaks the connection, which unblocks the Send.
func (c *Conn) checkSendDeadline() {
	c.mu.Lock()
	s := c.activeSend
	c.mu.Unlock()
	switch {
	case s.ctx == nil:
	case s.ctx.Err() != nil:
		c.fail(context.Cause(s.ctx))
	case !time.Now().Before(s.until):
		c.fail(c.blameRight(fmt.Errorf("it has stopped receiving data (%w of %s)", ErrTimeout, s.wait)))
	default:
		c.sendTimer.Reset(min(time.Until(s.until), sendCheckInterval))
	}
}

// sendFailed breaks the connection after a write to the stream has failed, and returns the cause. The write error does
// not show whether the right neighbour left cleanly or was lost, so sendFailed first waits briefly for the watch
// goroutine to receive the stream's final status.
func (c *Conn) sendFailed(err error) error {
	timer := time.NewTimer(brokenLinger)
	defer timer.Stop()
	select {
	case <-c.rightOver:
	case <-c.broken:
	case <-timer.C:
	}
	select {
	case <-c.rightGone:
		return c.fail(c.blameRight(ErrLeft))
	default:
		return c.fail(c.blameRight(fmt.Errorf("the connection was lost: %w", err)))
	}
}

// Recv implements Link.
func (c *Conn) Recv(ctx context.Context, wait time.Duration) (*ringlink.Segment, error) {
	for {
		s, err := c.left.take(c.spin)
		if err != nil {
			return nil, c.fail(c.blameLeft(err))
		}
		if s == nil {
			s, err = c.recvStream(ctx, wait)
		}
		if err != nil || s.Header.Kind != 0 {
			return s, err
		}
		s.Free() // This message was only a wakeup signal without data, so check shared memory again.
	}
}

// recvStream waits for the next message on the gRPC stream from the left neighbour. The message is either a segment or
// a doorbell, which signals that new data is waiting in shared memory.
func (c *Conn) recvStream(ctx context.Context, wait time.Duration) (*ringlink.Segment, error) {
	select {
	case s, ok := <-c.in:
		return c.received(s, ok)
	default:
	}
	if err := c.ended(); err != nil {
		return nil, err
	}
	c.recvTimer.Reset(wait)
	defer c.recvTimer.Stop()
	var err error
	select {
	case s, ok := <-c.in:
		return c.received(s, ok)
	case <-c.recvTimer.C:
		err = c.blameLeft(fmt.Errorf("it sent no data (%w of %s)", ErrTimeout, wait))
	case <-c.broken:
	case <-c.closing:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return nil, c.fail(err)
}

func (c *Conn) received(s *ringlink.Segment, ok bool) (*ringlink.Segment, error) {
	if !ok {
		return nil, c.fail(c.blameLeft(c.leftErr))
	}
	return s, nil
}

// fail marks the connection and its auxiliary connections as broken by err, unless the connection is already broken or
// closed. It returns the first error that broke the connection, or ErrClosed if the connection was closed before it
// broke. If err is nil, fail only reports the current state.
func (c *Conn) fail(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cause == nil && c.closed {
		return ErrClosed
	}
	if c.cause == nil && err != nil {
		c.cause = err
		close(c.broken)
		if c.notified != nil {
			c.notified <- err
		}
		for _, b := range c.auxiliary {
			b.fail(err)
		}
	}
	return c.cause
}

// notify registers a channel that receives the connection's error when the connection breaks. The channel must have
// free buffer space, because the error is sent while c.mu is held.
func (c *Conn) notify(broken chan<- error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notified = broken
}

// ended returns the reason why the connection is no longer usable, or nil if it is still usable.
func (c *Conn) ended() error { return c.fail(nil) }

// Close leaves the ring and waits until all of the connection's goroutines have exited. Segments that were already sent
// still reach the right neighbour if it receives them within HubOptions.Linger. A broken connection does not wait that
// long.
//
// Close may be called at any time and more than once. It aborts a sum that is in progress.
func (c *Conn) Close() error {
	c.mu.Lock()
	first, healthy, auxiliary := !c.closed, c.cause == nil, c.auxiliary
	c.closed = true
	if first {
		close(c.closing)
	}
	c.mu.Unlock()
	err := closeAll(auxiliary)
	if first && c.right != nil {
		c.closeGracefully(healthy)
	}
	if first && c.right != nil {
		c.right.hangUp()
	}
	c.work.Wait()
	c.drain()
	if c.left != nil {
		c.left.release()
	}
	c.hub.forget(c)
	return err
}

// drain frees the segments that were received but never consumed.
func (c *Conn) drain() {
	for {
		select {
		case s, ok := <-c.in:
			if ok {
				s.Free()
				continue
			}
		default:
		}
		return
	}
}

// brokenLinger is how long a broken connection keeps trying to notify the right neighbour that this rank has left.
const brokenLinger = 100 * time.Millisecond

// closeGracefully waits, for a limited time, until the right neighbour has ended the stream in response to this rank
// leaving. The limit is shorter if the connection is not healthy.
func (c *Conn) closeGracefully(healthy bool) {
	linger := c.linger
	if !healthy {
		linger = min(linger, brokenLinger)
	}
	timer := time.NewTimer(linger)
	defer timer.Stop()
	select {
	case <-c.rightOver:
	case <-timer.C:
	}
}

func (c *Conn) blameLeft(err error) error  { return blameMember(c.m.left(), err) }
func (c *Conn) blameRight(err error) error { return blameMember(c.m.right(), err) }

func blameMember(who Member, err error) error {
	return &NeighbourError{WorkerID: who.ID, Address: who.Address, Round: -1, Err: err}
}

// leaving returns the gRPC status with which this rank ends its left neighbour's stream. The code Aborted signals that
// this rank is leaving cleanly and has not crashed.
func (c *Conn) leaving() error {
	why := c.ended()
	if why == nil || errors.Is(why, ErrClosed) {
		return status.Error(codes.Aborted, ErrLeft.Error())
	}
	return status.Errorf(codes.Aborted, "%v: %v", ErrLeft, why)
}
