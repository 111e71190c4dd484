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

// call calls do with a client for the Jobs service, and fails over to other coordinators as needed.
func (c *Client) call(ctx context.Context, do func(context.Context, pb.JobsClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewJobsClient(conn))
	})
}

// history calls do with a client for the History service, and fails over to other coordinators as needed.
func (c *Client) history(ctx context.Context, do func(context.Context, pb.HistoryClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewHistoryClient(conn))
	})
}

// retryConn calls do with a connection to a coordinator, and fails over to the next coordinator whenever the current
// one is unavailable. It stops when do succeeds, when do fails for another reason, or when no attempt has made progress
// for Config.Patience.
//
// An attempt has made progress if do returns worked = true, which means that it received data before failing. An
// attempt that lasts longer than any connection attempt could also counts, because a coordinator must have been working
// on it, unless the coordinator was only waiting for a leader.
func (c *Client) retryConn(ctx context.Context, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	return c.retryFor(ctx, c.patience, do)
}

// retryFor is like retryConn, but retries for limit instead of Config.Patience if the cluster has responded to this
// client before.
func (c *Client) retryFor(ctx context.Context, limit time.Duration, do func(context.Context, *grpc.ClientConn) (worked bool, err error)) error {
	since, reported := time.Now(), false
	var err error
	for {
		probeFor := c.patienceAfter(err, limit) - time.Since(since)
		// If much time is left, limit this search for a coordinator to a few seconds, so that an outage can be reported
		// in between.
		if probeFor > defaultPatience {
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
			return fromStatus(err)
		}

		// The coordinator is unavailable. Move on to the next, and restart the clock if this attempt made progress.
		c.next(n)
		patience := c.patienceAfter(err, limit)
		if worked || time.Since(began) > max(patience, 2*connectTimeout) && !leaderless(err) {
			since, reported = time.Now(), false
		}
		switch silence := time.Since(since); {
		// The failed attempt reused the previous connection without trying the other coordinators, so do not give up
		// yet.
		case cached:
		case silence > patience:
			failure := fmt.Errorf("%w: tried %s for %s: %w", ErrUnreachable, strings.Join(c.addresses, ", "), patience, fromStatus(err))
			if refusesCertificate(err) {
				return certificateError{failure}
			}
			return failure
		case silence >= outageAfter && !reported:
			c.contact.report(fromStatus(err))
			reported = true
		}

		if err := ctxtime.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// patienceAfter returns how long to keep retrying a call. The argument failure is the call's last error, or nil before
// the first attempt. The result is normally the given limit. It is Config.Patience if the cluster has never responded,
// and at most Config.Patience if the cluster rejected the TLS handshake.
func (c *Client) patienceAfter(failure error, limit time.Duration) time.Duration {
	if !c.contact.reached.Load() {
		limit = c.patience
	}
	if failure != nil && refusesCertificate(failure) {
		return min(limit, c.patience)
	}
	return limit
}
