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
	// watchDeadline limits how long a Watch stream stays open if this client controls the job. The client then opens a
	// new stream, which shows the cluster that the client's machine has not gone to sleep.
	watchDeadline = 25 * time.Second
	// maxEmptyStreams is the number of consecutive Watch streams that may time out without a message before the client
	// gives up. The timeout doubles after each, to allow for slow links.
	maxEmptyStreams = 8
	// holdPause is the time between two polls of Hold. It is well below the five seconds after which another client may
	// take over the job.
	holdPause = 500 * time.Millisecond
)

// ErrReplaced means that another client has attached to the job and now controls it. The caller can still watch the job
// and download its model.
var ErrReplaced = errors.New("another client has taken the job over")

// ownership records this client's claim on a job that it submitted with SubmitRequest.AttachKey or
// SubmitRequest.WantsLease.
type ownership struct {
	attends bool
	lease   uint64 // lease is the token that identifies this client as the one in control of the job, or 0 if there is none.
	// renews is true if Watch must reconnect periodically, as a heartbeat. The client may make no other calls that
	// would show the cluster that it is still alive.
	renews bool
}

// watchWithDeadlines calls watch with a short deadline, and calls it again each time the deadline expires.
//
// An open Watch stream keeps other clients from taking over the job. The leader enforces the deadline too, so if this
// machine goes to sleep, its stream ends long before the connection would time out.
func watchWithDeadlines(ctx context.Context, watch func(context.Context) (worked bool, err error)) (bool, error) {
	for worked, empty := false, 0; ; {
		attempt, cancel := context.WithTimeout(ctx, watchDeadline<<empty)
		received, err := watch(attempt)
		// The leader may end the stream before the local deadline expires, because the leader's clock keeps running
		// while this machine sleeps. So check the status code as well as the local deadline.
		code := status.Code(err)
		expired := attempt.Err() != nil || code == codes.DeadlineExceeded || code == codes.Canceled
		cancel()

		empty++
		if received {
			worked, empty = true, 0
		}
		if _, own := err.(callerError); own || err == nil || !expired || ctx.Err() != nil || empty == maxEmptyStreams {
			return worked, err
		}
	}
}

func (c *Client) lease(id string) uint64 { return c.owned.get(id).lease }

// Abandon cancels a job on behalf of the client that submitted it with WantsLease. If another client has taken over the
// job since then, Abandon leaves the job alone and returns ErrReplaced.
//
// The argument failure is the error that prevents this client from continuing, or nil if the user interrupted it.
func (c *Client) Abandon(ctx context.Context, id string, failure error) (*pb.Job, error) {
	r := &pb.CancelRequest{JobId: c.known.of(id), Lease: c.lease(id), Cause: pb.CancelRequest_CAUSE_INTERRUPTED}
	if failure != nil {
		r.Cause, r.Detail = pb.CancelRequest_CAUSE_CLIENT_FAILED, strings.ToValidUTF8(failure.Error(), "?")
	}
	return c.cancel(ctx, r)
}

// Hold prevents other clients from taking over a job that has succeeded, just as Watch does while the job is running.
// Run it while you save the result.
//
// Hold returns when ctx ends, or with an error such as ErrReplaced. If this client has no lease on the job (see
// SubmitRequest.WantsLease), it returns nil immediately.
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

// Collect confirms to the cluster that the caller has saved the result of a job that was submitted with WantsLease.
// Until then, repeating the request with the same AttachKey returns that job instead of queueing a new one. Collect
// deletes the job's optimizer state, but keeps its model.
func (c *Client) Collect(ctx context.Context, id string) error {
	if c.lease(id) == 0 {
		return nil
	}
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		_, err := pb.NewCallsClient(conn).Collect(ctx, &pb.CollectRequest{JobId: c.known.of(id), Lease: c.lease(id)})
		return false, err
	})
}
