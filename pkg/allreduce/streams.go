package allreduce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// keyAccepted is the response metadata that says that the right neighbour has
// taken the stream.
const keyAccepted = "lockstep-accepted"

// redialBackoff is the pause before a neighbour that is not there yet is called again.
const redialBackoff = 50 * time.Millisecond

var errNotTaken = errors.New("it answered without taking the stream")

// dialRight opens the stream to the right neighbour and starts its goroutines. It
// waits for the neighbour to take it, if there is a connection after reach.
func (c *Conn) dialRight(ctx context.Context, reach time.Duration, d dialer) error {
	c.dialer = d
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	late := time.AfterFunc(reach, func() {
		if !d.reached() {
			giveUp(fmt.Errorf("not reached: %w, %s", ErrTimeout, reach))
		}
	})
	defer late.Stop()
	for last := error(nil); ; {
		stream, err := d.open(ctx, c.m.metadata())
		if err == nil {
			c.right = stream
			break
		}
		if ctx.Err() != nil {
			return c.blameRight(fmt.Errorf("did not take the stream: %w", errors.Join(context.Cause(ctx), cmp.Or(last, err))))
		}
		if status.Code(err) != codes.Unavailable {
			return c.blameRight(fmt.Errorf("refused the stream: %w", err))
		}
		if deadline, ok := ctx.Deadline(); !ok || time.Now().Before(deadline) { // a dial can time out before ctx says so
			last = err
		}
		_ = ctxtime.Sleep(ctx, redialBackoff)
	}
	c.work.Add(2)
	go c.leaveRight()
	go c.watch()
	return nil
}

// leaveRight ends the stream to the right when the connection is closed or
// broken: in good order, unless a Send is stuck.
func (c *Conn) leaveRight() {
	defer c.work.Done()
	select {
	case <-c.broken:
	case <-c.closing:
	}
	timer := time.NewTimer(brokenLinger)
	defer timer.Stop()
	select {
	case c.sending <- struct{}{}:
		_ = c.right.closeSend() // if it fails, watch learns why
	case <-timer.C:
		c.right.hangUp()
		c.sending <- struct{}{}
	}
	c.right.release()
}

// watch learns how the stream to the right ends.
func (c *Conn) watch() {
	defer c.work.Done()
	defer close(c.rightOver)
	err := c.right.wait()
	if err == nil || status.Code(err) == codes.Aborted {
		close(c.rightGone)
		return
	}
	c.fail(c.blameRight(fmt.Errorf("lost: %w", err)))
}

// takeLeft gives the place of the left neighbour away, once. The caller gets
// one count of c.work.
func (c *Conn) takeLeft() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed, c.cause != nil:
		return status.Errorf(codes.FailedPrecondition, "ring of job %s: generation %d has ended here", c.m.Job, c.m.Generation)
	case c.seated:
		return status.Errorf(codes.AlreadyExists, "ring of job %s: generation %d has its left neighbour already", c.m.Job, c.m.Generation)
	}
	c.seated = true
	c.work.Add(1)
	return nil
}

// awaitLeft returns when the left neighbour is there.
func (c *Conn) awaitLeft(ctx context.Context) error {
	select {
	case <-c.leftCame:
		return nil
	case <-c.broken:
		return c.ended()
	case <-ctx.Done():
		return c.blameLeft(fmt.Errorf("did not call: %w", context.Cause(ctx)))
	}
}

// serve runs the left neighbour's stream until either side ends it.
func (c *Conn) serve(stream leftStream) error {
	if err := stream.accept(); err != nil {
		return err
	}
	c.left = stream
	close(c.leftCame)
	ended := make(chan struct{})
	c.work.Add(1)
	go func() {
		defer c.work.Done()
		defer close(ended)
		c.leftErr = c.read(stream)
		close(c.in)
		if errors.Is(c.leftErr, ErrLeft) {
			close(c.leftGone)
		} else {
			c.fail(c.blameLeft(c.leftErr))
		}
	}()
	select {
	case <-ended:
		if errors.Is(c.leftErr, ErrLeft) {
			return nil
		}
	case <-c.broken:
	case <-c.closing:
	}
	return c.leaving() // which also ends the reader
}

// read moves segments of the left neighbour to in, and returns why it ended.
func (c *Conn) read(stream leftStream) error {
	for {
		s, err := stream.recv(c.inPlace)
		switch {
		case errors.Is(err, io.EOF):
			return ErrLeft
		case errors.Is(err, ErrFrame):
			return err
		case err != nil:
			return fmt.Errorf("lost: %w", err)
		}
		select {
		case c.in <- s:
		case <-c.broken:
			s.Free()
			return c.ended()
		case <-c.closing:
			s.Free()
			return ErrClosed
		}
	}
}
