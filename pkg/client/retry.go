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
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewJobsClient(conn))
	})
}

// history is call for calls of History.
func (c *Client) history(ctx context.Context, do func(context.Context, pb.HistoryClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewHistoryClient(conn))
	})
}

// retryConn calls do until it succeeds, fails for good, or nothing has worked for
// Config.Patience. do reports whether it received anything before it failed. A call
// that lasted longer than any attempt to connect also counts as working, because a
// coordinator must have been busy with it, unless it only waited for a leader.
func (c *Client) retryConn(ctx context.Context, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	return c.retryFor(ctx, c.patience, do)
}

// retryFor is retryConn with another limit for a cluster that has answered before.
func (c *Client) retryFor(ctx context.Context, limit time.Duration, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	since, reported := time.Now(), false
	var err error
	for {
		probeFor := c.patienceAfter(err, limit) - time.Since(since)
		if probeFor > defaultPatience { // a long wait must be reported
			probeFor = outageAfter
		}

		var n int
		var cached bool
		n, cached, err = c.choose(ctx, time.Now().Add(probeFor))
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
		patience := c.patienceAfter(err, limit)
		if worked || time.Since(began) > max(patience, 2*connectTimeout) && !leaderless(err) {
			since, reported = time.Now(), false
		}
		switch silence := time.Since(since); {
		case cached:
		case silence > patience:
			return fmt.Errorf("%w: tried %s for %s: %w", ErrUnreachable, strings.Join(c.addresses, ", "), patience, plain(err))
		case silence >= outageAfter && !reported:
			c.contact.report(plain(err))
			reported = true
		}

		if err := ctxtime.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// patienceAfter returns how long to retry a call that has a limit. failure is nil before the first attempt.
func (c *Client) patienceAfter(failure error, limit time.Duration) time.Duration {
	if !c.contact.reached.Load() {
		limit = c.patience
	}
	if failure != nil && refusesCertificate(failure) {
		return min(limit, c.patience)
	}
	return limit
}
