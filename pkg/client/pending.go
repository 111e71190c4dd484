package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// withdrawTimeout limits how long the client tries to withdraw a job whose submission failed or was interrupted.
const withdrawTimeout = 3 * time.Second

// ErrDetached is a cancellation cause for contexts. It signals that the program is exiting but its job should keep
// running, for example because the terminal was closed.
var ErrDetached = fmt.Errorf("the client has ended: %w", context.Canceled)

// PendingJobs returns the jobs that are still being uploaded or prepared, or that ended in one of those phases, oldest
// first. Jobs and Job return a job only once it has been queued.
func (c *Client) PendingJobs(ctx context.Context) (all []*pb.PendingJob, err error) {
	err = c.pending(ctx, func(ctx context.Context, p pb.PendingClient) error {
		answer, err := p.List(ctx, &pb.ListPendingRequest{})
		all = answer.GetJobs()
		return err
	})
	return all, err
}

// Announce makes a job visible in the cluster while its files are being uploaded. It calls submit, which must upload
// the files of r and submit r, using the context that it is given.
//
// After one second, the cluster lists the job as uploading and counts it against the user's quotas. If the job exceeds
// a quota or somebody cancels it, the context of submit is cancelled, and Announce returns the cause.
//
// If submit fails, Announce withdraws a job that is still uploading. It also withdraws a job that is being prepared if
// ctx has ended, unless the cause is ErrDetached. With r.Detach and that cause, an upload that is nearly complete gets
// a few seconds to finish. If the job continues despite the error, Announce returns its ID as goesOn.
//
// If r.RequestId is empty, Announce sets it for the duration of the call. If r.AttachKey matches a finished job with
// the same files, SendFiles uploads nothing.
func (c *Client) Announce(ctx context.Context, r *pb.SubmitRequest, submit func(context.Context) error) (goesOn string, err error) {
	if r.RequestId == "" {
		r.RequestId = rand.Text()
		defer func() { r.RequestId = "" }()
	}

	// Use separate connections for the heartbeats, so that they do not queue behind the upload.
	side, err := New(Config{Coordinators: c.addresses, Security: c.security, Patience: c.patience})
	if err != nil {
		return "", err
	}
	defer side.Close()

	a := &announcement{request: r, calling: make(chan struct{}, 1)}
	a.report("reading the data", 0, 0)
	job := &pb.SubmitRequest{RequestId: r.RequestId, JobYaml: r.JobYaml, FileName: r.FileName, Overrides: r.Overrides, AttachKey: r.AttachKey, ValidateOnly: r.ValidateOnly}

	detaches := r.Detach && !r.ValidateOnly
	var helpers sync.WaitGroup
	var refusal error
	// Give submit a context that is not cancelled together with ctx, so that a nearly complete upload can still finish.
	// Two goroutines cancel that context: the first if the cluster rejects the job, and the second once ctx has ended.
	announced, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	helpers.Go(func() {
		refusal = side.keepAnnouncing(announced, a, job)
		stop(refusal)
	})
	helpers.Go(func() {
		select {
		case <-announced.Done():
		case <-ctx.Done():
			if detaches && errors.Is(context.Cause(ctx), ErrDetached) {
				side.awaitHandover(announced, a, job.RequestId)
			}
			stop(context.Cause(ctx))
		}
	})

	err = submit(progress.With(context.WithValue(announced, announcementKey{}, a), a.report))
	stop(nil)
	helpers.Wait()
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(ctx.Err(), err)
	}
	if err == nil || errors.Is(err, ErrUnreachable) {
		return "", err
	}

	goesOn, answered := side.withdraw(ctx, r.RequestId)
	// If the cluster did not respond to the withdrawal, warn that a detached job may keep running. Other jobs need no
	// warning, because the cluster drops them once their heartbeats stop.
	if !answered && detaches && ctx.Err() != nil {
		err = fmt.Errorf("%w; the job may still be running, because %w", err, ErrUnreachable)
	}
	return goesOn, cmp.Or(refusal, err)
}

// awaitHandover gives a nearly finished upload a few seconds to complete. It returns once the cluster has all files and
// is preparing the job. It returns immediately if too many bytes remain.
func (c *Client) awaitHandover(ctx context.Context, a *announcement, requestID string) {
	const (
		maxRest = 32 << 20 // maxRest is the largest number of unsent bytes for which it is worth waiting.
		// maxWait limits the wait. Together with withdrawTimeout, it fits the 10 s that Docker allows after SIGTERM.
		maxWait = 7 * time.Second
	)
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()

	for p := a.progress.Load(); p.Total-p.Done <= maxRest; p = a.progress.Load() {
		answer, err := c.announce(ctx, &pb.AnnounceRequest{Job: &pb.SubmitRequest{RequestId: requestID}, Progress: p})
		if err != nil || answer.Preparing || ctxtime.Sleep(ctx, retryPause) != nil {
			return
		}
	}
}

// withdraw asks the cluster to drop the job that was announced with requestID. A job that is already being prepared is
// dropped only if ctx has ended with a cause other than ErrDetached. If the job continues, withdraw returns its ID. The
// result answered is false if the cluster did not respond.
func (c *Client) withdraw(ctx context.Context, requestID string) (goesOn string, answered bool) {
	r := &pb.WithdrawRequest{RequestId: requestID, OnlyUpload: ctx.Err() == nil || errors.Is(context.Cause(ctx), ErrDetached)}
	ctx, done := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer done()

	err := c.pending(ctx, func(ctx context.Context, p pb.PendingClient) error {
		answer, err := p.Withdraw(ctx, r)
		goesOn = answer.GetJobId()
		return err
	})
	return goesOn, ctx.Err() == nil && !errors.Is(err, ErrUnreachable)
}

type announcementKey struct{}

// announcement holds the state of one Announce call. It travels in the context, so that SendFiles and Submit can find
// it. The methods alsoTo and pause may be called on a nil announcement.
type announcement struct {
	request *pb.SubmitRequest
	// lookedUp is true once the client has asked the cluster whether it already has the job's result, in which case the
	// upload is skipped. The client asks only before the first upload, because a second upload means that the cluster
	// does need the files.
	lookedUp bool

	progress atomic.Pointer[pb.SubmissionProgressResponse]
	// calling is a lock that is held during each heartbeat and each Submit call, so that they reach the cluster in
	// order.
	calling chan struct{}
}

func announcementIn(ctx context.Context) *announcement {
	a, _ := ctx.Value(announcementKey{}).(*announcement)
	return a
}

// report stores the upload progress that the next heartbeat sends to the cluster.
func (a *announcement) report(doing string, done, total int64) {
	if doing != "" {
		a.progress.Store(&pb.SubmissionProgressResponse{Doing: doing, Done: done, Total: total})
	}
}

// alsoTo returns a callback that records the upload's progress for the heartbeats, and also forwards it to the given
// callback.
func (a *announcement) alsoTo(show Progress) Progress {
	if a == nil {
		return show
	}
	return func(doing string, done, all int64) {
		a.report(doing+" the data", done, all)
		show.of(doing)(done, all)
	}
}

// pause suspends the heartbeats until resume is called, so that they do not overlap with a Submit call.
func (a *announcement) pause() (resume func()) {
	if a == nil {
		return func() {}
	}
	a.calling <- struct{}{}
	return func() { <-a.calling }
}

// keepAnnouncing sends a heartbeat for an uploading job every second until ctx ends. It returns an error only if the
// cluster reports that the job was cancelled or exceeds a quota.
func (c *Client) keepAnnouncing(ctx context.Context, a *announcement, job *pb.SubmitRequest) error {
	for listed := false; ctxtime.Sleep(ctx, time.Second) == nil; {
		select {
		case a.calling <- struct{}{}:
		default:
			listed = false
			continue
		}

		r := &pb.AnnounceRequest{Job: job, Progress: a.progress.Load()}
		if listed {
			r.Job = &pb.SubmitRequest{RequestId: job.RequestId}
		}
		answer, err := c.announce(ctx, r)
		<-a.calling

		if hasCode(err, codes.FailedPrecondition) || hasCode(err, codes.ResourceExhausted) {
			return err
		}
		listed = answer.GetListed() // Ignore other errors. At worst, the job is missing from the list of pending jobs.
	}
	return nil
}

// hasResult reports whether the upload can be skipped, because the cluster has already finished the same job on the
// same files, and no client has collected the result yet. dataRoot identifies the files.
func (c *Client) hasResult(ctx context.Context, dataRoot string) bool {
	a := announcementIn(ctx)
	if a == nil || a.lookedUp || a.request.AttachKey == "" {
		return false
	}
	a.lookedUp = true

	job := proto.CloneOf(a.request)
	job.RequestId, job.DataRoot = "", dataRoot
	// Ignore the error: the upload will run into it too, and report it.
	answer, _ := c.announce(ctx, &pb.AnnounceRequest{Job: job})
	return answer.GetHasResult()
}

func (c *Client) announce(ctx context.Context, r *pb.AnnounceRequest) (answer *pb.AnnounceResponse, err error) {
	err = c.pending(ctx, func(ctx context.Context, p pb.PendingClient) error {
		answer, err = p.Announce(ctx, r)
		return err
	})
	return answer, err
}

// pending calls do with a client for the Pending service, and fails over to other coordinators as needed.
func (c *Client) pending(ctx context.Context, do func(context.Context, pb.PendingClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewPendingClient(conn))
	})
}

func hasCode(err error, code codes.Code) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.Code == code
}
