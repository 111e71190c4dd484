package client

import (
	"context"
	"sync"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/transport/refusal"
)

// choose returns the index of the coordinator connection to use for the next call. It reuses the previous connection
// unless that has failed, and otherwise probes all coordinators. The result cached is true if choose reused a
// connection without probing the other coordinators.
func (c *Client) choose(ctx context.Context, deadline time.Time) (n int, cached bool, err error) {
	c.mu.Lock()
	n, cached = c.use, c.probed
	c.mu.Unlock()
	if cached || len(c.conns) == 1 {
		return n, cached, nil
	}
	n, err = c.probeAll(ctx, n, deadline)
	if err == nil {
		c.mu.Lock()
		c.use, c.probed = n, true
		c.mu.Unlock()
	}
	return n, false, err
}

// next switches to the coordinator after the one that failed, unless a concurrent call has already switched.
func (c *Client) next(failed int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.use == failed {
		c.use, c.probed = (failed+1)%len(c.conns), false
	}
}

// probeAll returns the index of a coordinator that can reach a leader. If there is none, it returns the most
// informative error and the index of the coordinator that gave it.
//
// The probes start retryPause apart, beginning at index first, and run concurrently. A coordinator that hangs or is
// partitioned from the quorum takes seconds to fail, and must not delay the other probes.
func (c *Client) probeAll(ctx context.Context, first int, deadline time.Time) (failed int, err error) {
	type result struct {
		n   int
		err error
	}
	results := make(chan result, len(c.conns))
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i := range c.conns {
		n := (first + i) % len(c.conns)
		probes.Go(func() {
			results <- result{n, probe(ctx, pb.NewJobsClient(c.conns[n]), time.Duration(i)*retryPause, deadline)}
		})
	}
	for range c.conns {
		r := <-results
		if r.err == nil {
			return r.n, nil
		}
		if relevance(r.err) >= relevance(err) {
			failed, err = r.n, r.err
		}
	}
	return failed, err
}

// relevance ranks the errors of failed probes by how much they explain to the user. A missing quorum ranks highest, and
// a refused connection lowest.
func relevance(err error) int {
	switch {
	case leaderless(err):
		return 2
	case otherCluster(err):
		return 1
	}
	return 0
}

func otherCluster(err error) bool {
	_, ok := refusal.IsOtherCluster(err)
	return ok
}

// acceptOtherCluster lets the client restore a backup into a cluster other than the one that it belongs to. The
// coordinators of such a cluster accept a restore, but reject the probes with which the client selects a coordinator.
// If the probes fail for that reason, acceptOtherCluster selects one of these coordinators anyway, so that the next
// call skips probing.
func (c *Client) acceptOtherCluster(ctx context.Context) {
	if n, _, err := c.choose(ctx, time.Now()); otherCluster(err) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.use, c.probed = n, true
	}
}

// probe checks whether a coordinator can reach a leader. It waits for delay, and then retries until it gets a response
// or the deadline passes. The request is for a job that does not exist, which only a leader with a quorum can answer.
func probe(ctx context.Context, jobs pb.JobsClient, delay time.Duration, deadline time.Time) error {
	for ; ; delay = retryPause {
		if err := ctxtime.Sleep(ctx, delay); err != nil {
			return err
		}
		_, err := jobs.Get(ctx, &pb.GetRequest{})
		if !unavailable(err) {
			return ctx.Err()
		}
		if time.Now().After(deadline) {
			return err
		}
	}
}
