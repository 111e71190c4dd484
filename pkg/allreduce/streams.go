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
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// keyAccepted is the response metadata key with which a rank confirms that it has accepted its left neighbour's stream.
const keyAccepted = "lockstep-accepted"

// redialBackoff is how long to wait before redialing a neighbour that is not available yet.
const redialBackoff = 50 * time.Millisecond

var errNotTaken = errors.New("it answered, but did not accept the connection for the all-reduce")

// dialRight opens the stream to the right neighbour, and starts the goroutines that monitor and close it. The argument
// reach is the time limit for establishing a network connection. Once connected, dialRight waits until the neighbour
// accepts the stream or ctx ends.
func (c *Conn) dialRight(ctx context.Context, reach time.Duration, d *wireDialer) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	late := time.AfterFunc(reach, func() {
		if !d.reached() {
			giveUp(fmt.Errorf("it could not be reached (%w of %s)", ErrTimeout, reach))
		}
	})
	defer late.Stop()
	// Retry while the neighbour is unavailable. If time runs out, report the last real error along with the timeout.
	for last := error(nil); ; {
		stream, err := d.open(ctx, c.m.metadata())
		if err == nil {
			c.right = stream
			break
		}
		if ctx.Err() != nil {
			return c.blameRight(fmt.Errorf("it did not accept the connection for the all-reduce: %w", errors.Join(context.Cause(ctx), cmp.Or(last, err))))
		}
		if status.Code(err) != codes.Unavailable {
			return c.blameRight(fmt.Errorf("it refused the connection for the all-reduce: %w", err))
		}
		// A dial can hit the deadline just before ctx reports it. Do not let that timeout replace the earlier error.
		if deadline, ok := ctx.Deadline(); !ok || time.Now().Before(deadline) {
			last = err
		}
		_ = ctxtime.Sleep(ctx, redialBackoff)
	}
	c.work.Add(2)
	go c.leaveRight()
	go c.watch()
	return nil
}

// leaveRight waits until the connection is closed or broken, and then ends the stream to the right neighbour. It closes
// the stream cleanly, unless a blocked Send forces it to drop the connection.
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
		_ = c.right.closeSend() // Ignore the error: the watch goroutine reports a failed stream.
	case <-timer.C:
		c.right.hangUp()
		c.sending <- struct{}{}
	}
	c.right.release()
}

// watch waits for the stream to the right neighbour to end. It breaks the connection unless the neighbour left cleanly.
func (c *Conn) watch() {
	defer c.work.Done()
	defer close(c.rightOver)
	err := c.right.wait()
	if err == nil || status.Code(err) == codes.Aborted {
		close(c.rightGone)
		return
	}
	c.fail(c.blameRight(fmt.Errorf("the connection was lost: %w", err)))
}

// takeLeft registers an incoming stream from the left neighbour, the previous rank in the ring. It fails if the Conn
// already has such a stream, or has ended. On success, the caller must call c.work.Done when it has finished.
func (c *Conn) takeLeft() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed, c.cause != nil:
		return status.Errorf(codes.FailedPrecondition, "job %s: the connection came too late: "+
			"this worker has already stopped training with that set of workers (version %d of the job's list of workers)",
			c.m.Job, c.m.Generation)
	case c.leftAttached:
		return status.Errorf(codes.AlreadyExists, "job %s: this worker refuses a duplicate connection, because its neighbour in the "+
			"all-reduce ring is already connected (version %d of the job's list of workers)", c.m.Job, c.m.Generation)
	}
	c.leftAttached = true
	c.work.Add(1)
	return nil
}

// awaitLeft waits until the left neighbour has connected.
func (c *Conn) awaitLeft(ctx context.Context) error {
	select {
	case <-c.leftCame:
		return nil
	case <-c.broken:
		return c.ended()
	case <-ctx.Done():
		return c.blameLeft(fmt.Errorf("it did not connect to this worker: %w", context.Cause(ctx)))
	}
}

// serve accepts the left neighbour's stream and receives segments from it until either side ends it. It returns the
// stream's final gRPC status.
func (c *Conn) serve(stream *wireLeft) error {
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
	return c.leaving() // Returning ends the stream, which also stops the reader goroutine.
}

// read receives segments from the left neighbour and queues them in c.in until the stream or the connection ends. It
// returns the reason, which is ErrLeft if the neighbour left cleanly.
func (c *Conn) read(stream *wireLeft) error {
	for {
		s, err := stream.recv(c.inPlace)
		switch {
		case errors.Is(err, io.EOF):
			return ErrLeft
		case errors.Is(err, ringlink.ErrFrame):
			return err
		case err != nil:
			return fmt.Errorf("the connection was lost: %w", err)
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
