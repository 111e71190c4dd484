package client

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// call makes one call, and retries it at the other coordinators while they are unavailable.
func (c *Client) call(ctx context.Context, do func(context.Context, pb.JobsClient) error) error {
	return c.retry(ctx, func(ctx context.Context, jobs pb.JobsClient) (bool, error) { return false, do(ctx, jobs) })
}

// history is call for calls of History.
func (c *Client) history(ctx context.Context, do func(context.Context, pb.HistoryClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewHistoryClient(conn))
	})
}

// retry is retryConn for calls of Jobs.
func (c *Client) retry(ctx context.Context, do func(context.Context, pb.JobsClient) (worked bool, err error)) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) { return do(ctx, pb.NewJobsClient(conn)) })
}

// retryConn calls do until it succeeds, fails for good, or nothing has worked for
// Config.Patience. do reports whether it received anything before it failed. A call
// that lasted longer than any attempt to connect also counts as working, because a
// coordinator must have been busy with it, unless it only waited for a leader.
func (c *Client) retryConn(ctx context.Context, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	deadline := time.Now().Add(c.patience)
	for {
		n, cached, err := c.choose(ctx, deadline)
		began, worked := time.Now(), false
		if err == nil {
			worked, err = do(ctx, c.conns[n])
		}
		switch {
		case ctx.Err() != nil && err != nil:
			return ctx.Err()
		case err == nil || !unavailable(err):
			return plain(err)
		}
		c.next(n)
		now := time.Now()
		if worked || now.Sub(began) > max(c.patience, 2*connectTimeout) && !leaderless(err) {
			deadline = now.Add(c.patience)
		}
		if now.After(deadline) && !cached {
			return fmt.Errorf("%w: tried %s for %s: %w", ErrUnreachable, strings.Join(c.addresses, ", "), c.patience, plain(err))
		}
		if err := ctxtime.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}
