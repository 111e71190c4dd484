package client

import (
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// watchTerm is how long one stream of Watch holds a lease.
	watchTerm = 25 * time.Second
	// maxEmptyTerms bounds the streams in a row that expire without a message. Each doubles the term, for slow links.
	maxEmptyTerms = 8
	// holdPause is the time between two polls of Hold. A lease lapses after five seconds.
	holdPause = 500 * time.Millisecond
)

// ErrReplaced means that another client has attached to a job. The caller can still watch it, and download its model.
var ErrReplaced = errors.New("another client has taken the job over")

// ownership describes a job that a client has submitted with an attach key or a lease.
type ownership struct {
	attends bool
	lease   uint64 // 0 if it has none
	renews  bool   // Watch must show that the client is awake, because it may never poll
}

// inTerms calls watch with a deadline, and again whenever that passes. The leader enforces the deadline too, so
// the stream of a machine that sleeps ends long before its connection times out.
func inTerms(ctx context.Context, watch func(context.Context) (worked bool, err error)) (bool, error) {
	for worked, empty := false, 0; ; {
		term, cancel := context.WithTimeout(ctx, watchTerm<<empty)
		received, err := watch(term)
		code := status.Code(err) // the leader's clock runs while this machine sleeps
		expired := term.Err() != nil || code == codes.DeadlineExceeded || code == codes.Canceled
		cancel()

		empty++
		if received {
			worked, empty = true, 0
		}
		if _, own := err.(callerError); own || err == nil || !expired || ctx.Err() != nil || empty == maxEmptyTerms {
			return worked, err
		}
	}
}

func (c *Client) lease(id string) uint64 { return c.owned.get(id).lease }

// Abandon is Cancel for the client that has submitted a job with WantsLease. It returns ErrReplaced, and leaves the
// job alone, if another client has attached. failure is why the client cannot go on, or nil if its user has interrupted it.
func (c *Client) Abandon(ctx context.Context, id string, failure error) (*pb.Job, error) {
	r := &pb.CancelRequest{JobId: c.known.of(id), Lease: c.lease(id), Cause: pb.CancelRequest_CAUSE_INTERRUPTED}
	if failure != nil {
		r.Cause, r.Detail = pb.CancelRequest_CAUSE_CLIENT_FAILED, strings.ToValidUTF8(failure.Error(), "?")
	}
	return c.cancel(ctx, r)
}

// Hold keeps other requests from attaching to a job that has succeeded, as Watch does until then. Run it while you save
// the result. It returns when ctx ends, or with an error such as ErrReplaced; without a lease, it returns nil at once.
func (c *Client) Hold(ctx context.Context, id string) error {
	r := &pb.PollEpochRequest{JobId: c.known.of(id), Lease: c.lease(id)}
	if r.Lease == 0 {
		return nil
	}

	for {
		if _, err := c.pollEpoch(ctx, r, true); err != nil && !errors.Is(err, ErrUnreachable) {
			return err
		}
		if err := ctxtime.Sleep(ctx, holdPause); err != nil {
			return err
		}
	}
}

// Collect tells the cluster that the result of a job with WantsLease is saved. Until then, a repeated request with
// its AttachKey gets that job, and not a new one. Collect deletes the optimizer's state; the model stays.
func (c *Client) Collect(ctx context.Context, id string) error {
	if c.lease(id) == 0 {
		return nil
	}
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewCallsClient(conn).Collect(ctx, &pb.CollectRequest{JobId: c.known.of(id), Lease: c.lease(id)})
		return false, err
	})
}
