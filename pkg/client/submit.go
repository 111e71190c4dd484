package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

// generatedID is the prefix of the request ids that Submit generates.
const generatedID = "lockstep-generated:"

// Submit queues a job. The response contains the job's ID and notes for the user. If r.ValidateOnly is set, Submit only
// checks the job, and the ID is empty. If the job is invalid, Submit returns an Error with the code InvalidArgument.
//
// Submit sets r.RequestId if it is empty, or if an earlier Submit generated it and r has changed since. Submitting the
// same r again therefore returns the same job, while submitting a modified r queues a new job. If you choose the
// request ID yourself and reuse it with a different job or different data, the cluster returns InvalidArgument.
//
// Submit waits through an outage of the cluster, for at most Config.ReconnectTimeout. If r.Detach is set, the cluster
// prepares and queues the job even if Submit gives up or ctx ends first.
//
// If r.AttachKey is set, a restarted program that repeats the request gets its unfinished job back instead of a new
// job. Call Watch right after Submit, because no other request can attach to the job while Watch is running. If
// r.WantsLease is also set, the program even gets back a job that has already succeeded, until it calls Collect.
func (c *Client) Submit(ctx context.Context, r *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	return c.SubmitWithProgress(ctx, r, nil)
}

// SubmitWithProgress is like [Client.Submit], but calls show about once per second while the cluster prepares the job's
// data. The counts passed to show are images, texts or rows, and are 0 if unknown. The callback may be nil.
func (c *Client) SubmitWithProgress(ctx context.Context, r *pb.SubmitRequest, show Progress) (answer *pb.SubmitResponse, err error) {
	content := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", r.JobYaml, r.FileName, r.DataRoot, r.Overrides))
	prefix := fmt.Sprintf("%s%x:", generatedID, content[:8])
	if r.RequestId == "" || strings.HasPrefix(r.RequestId, generatedID) && !strings.HasPrefix(r.RequestId, prefix) {
		r.RequestId = prefix + rand.Text()
	}
	defer announcementIn(ctx).pause()()
	if err := c.reach(ctx); err != nil {
		return nil, err
	}

	polling, stop := context.WithCancel(ctx)
	var poller sync.WaitGroup
	var id string
	goesOn := r.Detach && !r.ValidateOnly
	if show != nil || goesOn {
		poller.Go(func() { id = c.pollSubmission(polling, r.RequestId, show) })
	}
	err = c.retryFor(ctx, c.reconnectTimeout, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		answer, err = pb.NewJobsClient(conn).Submit(ctx, r)
		return false, err
	})
	stop()
	poller.Wait()

	// The cluster continues with a detached job when it returns, so keep the user from submitting that job again.
	if goesOn && errors.Is(err, ErrUnreachable) {
		if id != "" {
			return nil, lostError{id, err}
		}
		return nil, fmt.Errorf("the job may have been accepted, so look at the list of jobs before you submit it again: %w", err)
	}
	c.known.put(answer.GetJobId(), answer.GetReference())
	if err == nil && (r.AttachKey != "" || r.WantsLease) {
		renews := r.WantsLease && r.AttachKey != "" && !r.Supervised
		c.owned.set(answer.JobId, ownership{attends: true, lease: answer.Lease, renews: renews})
	}
	return answer, err
}

// pollSubmission polls the progress of a Submit request once per second and passes it to show, which may be nil. It
// returns the id of the job that the cluster is preparing, or "" if it has not learned that id.
//
// It stops when ctx ends or the cluster rejects a poll. It discards the error, because Submit
// itself reports any error that matters.
func (c *Client) pollSubmission(ctx context.Context, requestID string, show Progress) (id string) {
	poll := func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		p, err := pb.NewSubmissionsClient(conn).Progress(ctx, &pb.SubmissionProgressRequest{RequestId: requestID})
		id = cmp.Or(p.GetJobId(), id)
		if p.GetDoing() != "" && show != nil {
			show(p.Doing, p.Done, p.Total)
		}
		return false, err
	}
	for ctxtime.Sleep(ctx, time.Second) == nil {
		if c.retryFor(ctx, c.reconnectTimeout, poll) != nil {
			break
		}
	}
	return id
}
