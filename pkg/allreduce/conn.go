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
)

// Conn is the place of one rank in the ring of one generation, a Link over two
// gRPC streams: one that it opened to the right neighbour, and one that the
// left neighbour opened to it.
//
//	Send -> stream .....> stream -> reader -> in -> Recv
//	          watcher (how the right side ends)
//
// During a sum the reader puts payloads straight into the vector, and only their
// headers pass through in (inplace.go).
//
// It goes from open to broken (the first error stands, on both sides) or closed.
// Whoever breaks or closes tells both neighbours in good order, so that only
// the loss of a process or of the network looks like one to them.
type Conn struct {
	m      Membership
	linger time.Duration
	join   func(ctx context.Context, m Membership) (*Conn, error) // as this one was made
	hub    *Hub
	// spin is how long Recv looks into shared memory before it sleeps. To be woken
	// takes longer than most waits, but a rank without a processor of its own must not look.
	spin time.Duration

	dialer    dialer
	right     rightStream
	sending   chan struct{} // holds one element while a Send runs, and for ever after the end
	rightGone chan struct{} // closed when the right neighbour has left in good order
	rightOver chan struct{} // closed when the stream to it has ended in any way

	left     leftStream
	in       chan *Segment
	inPlace  *inPlace
	leftErr  error         // why in was closed; read it after
	leftCame chan struct{} // closed when the left neighbour is there
	leftGone chan struct{} // closed when it has left in good order

	broken  chan struct{} // closed by fail
	closing chan struct{} // closed by Close
	work    sync.WaitGroup

	sendTimer, recvTimer *time.Timer

	mu        sync.Mutex // guards what follows
	cause     error      // why broken
	closed    bool
	seated    bool         // the left neighbour has taken its place
	auxiliary []*Conn      // see branch
	notified  chan<- error // see notify; may be nil
	under     send         // the Send under way
}

// send holds the bounds of a Send. The zero send is none.
type send struct {
	ctx   context.Context
	wait  time.Duration
	until time.Time
}

func newConn(m Membership, linger time.Duration) *Conn {
	c := &Conn{
		m: m, linger: linger,
		sending:   make(chan struct{}, 1),
		in:        make(chan *Segment, DefaultWindow),
		rightGone: make(chan struct{}),
		rightOver: make(chan struct{}),
		leftCame:  make(chan struct{}),
		leftGone:  make(chan struct{}),
		broken:    make(chan struct{}),
		closing:   make(chan struct{}),
		recvTimer: time.NewTimer(time.Hour),
	}
	if len(m.Members) <= min(runtime.GOMAXPROCS(0), runtime.NumCPU()) { // the first follows the limit of a container
		c.spin = 5 * time.Millisecond
	}
	c.recvTimer.Stop()
	c.sendTimer = time.AfterFunc(time.Hour, c.checkSendDeadline)
	c.sendTimer.Stop()
	return c
}

// Membership returns what the connection was made for.
func (c *Conn) Membership() Membership { return c.m }

// Ring makes the ring of this connection; Generation and Members of opts are
// those of the membership.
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

// Send implements Link. It writes straight from payload, so that nothing is copied.
func (c *Conn) Send(ctx context.Context, wait time.Duration, h Header, payload []byte) error {
	if len(payload) > MaxSegmentBytes || int(h.Bytes) != len(payload) {
		return c.fail(fmt.Errorf("allreduce: a segment of %d bytes, its header says %d: at most %d", len(payload), h.Bytes, MaxSegmentBytes))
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
	c.bound(send{ctx, wait, time.Now().Add(wait)})
	c.sendTimer.Reset(min(wait, sendCheckInterval))
	err := c.right.send(h, payload)
	c.sendTimer.Stop()
	c.bound(send{})
	<-c.sending
	if err != nil {
		return c.sendFailed(err)
	}
	c.hub.segments.Add(1)
	return nil
}

// sendCheckInterval is the interval at which a stuck Send checks whether to give up.
const sendCheckInterval = 20 * time.Millisecond

func (c *Conn) bound(s send) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.under = s
}

// checkSendDeadline breaks the connection if the Send under way has no time left, which
// ends it. The timer of Send calls it.
func (c *Conn) checkSendDeadline() {
	c.mu.Lock()
	s := c.under
	c.mu.Unlock()
	switch {
	case s.ctx == nil:
	case s.ctx.Err() != nil:
		c.fail(context.Cause(s.ctx))
	case !time.Now().Before(s.until):
		c.fail(c.blameRight(fmt.Errorf("takes no more segments: %w, %s", ErrTimeout, s.wait)))
	default:
		c.sendTimer.Reset(min(time.Until(s.until), sendCheckInterval))
	}
}

// sendFailed breaks the connection after the stream has refused a segment, and
// returns why. The watcher knows best, as soon as it has heard.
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
		return c.fail(c.blameRight(fmt.Errorf("lost: %w", err)))
	}
}

// Recv implements Link.
func (c *Conn) Recv(ctx context.Context, wait time.Duration) (*Segment, error) {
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
		s.Free() // it was a doorbell
	}
}

// recvStream returns the next segment or doorbell of the stream.
func (c *Conn) recvStream(ctx context.Context, wait time.Duration) (*Segment, error) {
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
		err = c.blameLeft(fmt.Errorf("sent no segment: %w, %s", ErrTimeout, wait))
	case <-c.broken:
	case <-c.closing:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return nil, c.fail(err)
}

func (c *Conn) received(s *Segment, ok bool) (*Segment, error) {
	if !ok {
		return nil, c.fail(c.blameLeft(c.leftErr))
	}
	return s, nil
}

// fail breaks the connection, unless it is broken or closed already, and
// returns why it is. A nil err only asks.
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

// notify makes the connection send its error to a channel when it breaks. There must be room for it.
func (c *Conn) notify(broken chan<- error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.notified = broken
}

// ended returns why the connection can not be used, nil while it can.
func (c *Conn) ended() error { return c.fail(nil) }

// Close leaves the ring and returns when everything that Connect started has
// ended. What was sent still reaches the right neighbour, if it takes it within
// HubOptions.Linger; a broken connection does not wait for that. Close may be
// called at any time and more than once; it ends a Sum in progress.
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
	if first && c.dialer != nil {
		err = errors.Join(err, c.dialer.close())
	}
	c.work.Wait()
	c.drain()
	if c.left != nil {
		c.left.release()
	}
	c.hub.forget(c)
	return err
}

// drain gives the memory of segments back that nobody takes any more.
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

// brokenLinger is how long a broken connection tries to tell the right
// neighbour that it left.
const brokenLinger = 100 * time.Millisecond

// closeGracefully waits until the right neighbour knows that this rank leaves.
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

// leaving returns the status that tells the left neighbour that this rank leaves in
// good order.
func (c *Conn) leaving() error {
	why := c.ended()
	if why == nil || errors.Is(why, ErrClosed) {
		return status.Error(codes.Aborted, ErrLeft.Error())
	}
	return status.Errorf(codes.Aborted, "%v: %v", ErrLeft, why)
}
