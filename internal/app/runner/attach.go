package runner

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/app/pipe"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Attach says which job of an earlier, identical call is taken over on a running cluster.
type Attach int

const (
	// AttachNever queues a new job, which no later call takes over.
	AttachNever Attach = iota
	// AttachUnfinished takes over a job that has lost its client, unless its result was collected.
	AttachUnfinished
	// AttachCancelled also resumes a cancelled job. It is for calls that cancel theirs when they are interrupted.
	AttachCancelled
	// AttachFresh ends the jobs that AttachUnfinished would take over, and queues a new one in their place.
	AttachFresh
)

// mark sets the fields of a request that identify the call.
func (t *Target) mark(r *pb.SubmitRequest) {
	if t.Attach != AttachNever {
		r.AttachKey, r.ResumeCancelled, r.WantsLease = account(), t.Attach == AttachCancelled, true
		r.CallDigest, r.ScaleOverride = t.expansion.Digest, t.expansion.Override
	}
}

// earlierScale implements jobfile.File.EarlierScale.
func (t *Target) earlierScale(ctx context.Context, digest string) (id, override string, err error) {
	if t.Attach == AttachNever || t.Attach == AttachFresh {
		return "", "", nil
	}

	err = t.Session.Talk(ctx, func(ctx context.Context, c *client.Client) error {
		r, err := c.Survey(ctx, &pb.SurveyRequest{AttachKey: account(), ResumeCancelled: t.Attach == AttachCancelled, CallDigest: digest})
		id, override = r.GetEarlierJobId(), r.GetScaleOverride()
		if errors.Is(err, client.ErrUnreachable) {
			return err
		}
		return nil // the survey of the workers follows, and explains a refusal
	})
	return id, override, err
}

// Attaches reports whether a later call may take over the jobs of this connection.
func (c *Conn) Attaches() bool { return c.Local == nil && c.on.Attach != AttachNever }

// SameCall names, for messages, the call that would take over a job of this target.
func (t *Target) SameCall() string {
	if t.Attach == AttachFresh {
		return "the same call without fresh=True"
	}
	return "the same call"
}

// submitFresh submits a job until it gets a new one, and ends those of earlier calls that it gets instead.
// So the leader decides which jobs belong to the call, and spares those whose clients are still there.
func (c *Conn) submitFresh(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	for {
		answer, err := c.submitAnnounced(ctx, spec, proto.CloneOf(request)) // each copy gets a request id
		if err != nil || !answer.Attached {
			return answer, err
		}

		if err := c.endEarlier(ctx, answer.JobId); err != nil && !errors.Is(err, client.ErrReplaced) {
			return nil, fmt.Errorf("end %s, the earlier job of the same call: %w", answer.JobId, err)
		}
	}
}

// endEarlier cancels a job, or marks its result as collected. Its model stays.
func (c *Conn) endEarlier(ctx context.Context, id string) error {
	_, err := c.Abandon(ctx, id, errors.New("the same call has started over with fresh=True"))
	if err == nil {
		pipe.Notify(c.on.Log, "cancelled %s, the unfinished job of the same call, to start over", id)
		return nil
	}

	j, _ := c.Job(ctx, id) // if this fails too, the first error says why
	switch j.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return c.Collect(ctx, id)
	case pb.JobState_JOB_STATE_FAILED:
		return nil
	}
	return err
}

// submitAnnounced is submitThroughOutages for a job that the cluster lists meanwhile.
func (c *Conn) submitAnnounced(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	goesOn, err := c.Announce(ctx, request, func(ctx context.Context) error {
		answer, err = c.submitThroughOutages(ctx, spec, request)
		return err
	})
	if ctx.Err() != nil && errors.Is(err, client.ErrUnreachable) {
		pipe.Notify(c.on.Log, "could not withdraw the job, because the cluster does not answer; if `lockstep jobs` lists it later, `lockstep cancel` ends it")
		return nil, ctx.Err()
	}
	if goesOn != "" && ctx.Err() != nil {
		pipe.Notify(c.on.Log, "%s goes on; `lockstep watch %[1]s` follows it, and `lockstep cancel %[1]s` ends it", goesOn)
	}
	return answer, err
}

// submitThroughOutages uploads and submits a job. A call that attaches starts over after an outage, and so gets
// the job that the cluster may have queued just before.
func (c *Conn) submitThroughOutages(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	root := request.GetDataRoot()
	for outages := 0; ; outages++ {
		answer, err := c.on.Send.Submit(ctx, c.Client, spec, request, c.on.Log)
		if err == nil || !c.Attaches() || outages == SendAgain {
			return answer, err
		}

		if err := c.on.Session.AwaitCluster(ctx, c.Client, err); err != nil {
			return nil, err
		}
		request.DataRoot = root // an upload has replaced it
	}
}

// reportAttached says that a call has got the job of an earlier one. Release 0.8 of the Python package passes
// these lines on by their first words.
func (c *Conn) reportAttached(answer *pb.SubmitResponse) {
	switch {
	case answer.GetFinished():
		pipe.Notify(c.on.Log, "attached to %s, the finished job of the same call, to collect its result", answer.JobId)
	case answer.GetAttached():
		pipe.Notify(c.on.Log, "attached to %s, the unfinished job of the same call", answer.JobId)
	}
}

// ReportReplaced returns an observer that says, once, that another client has attached to the job.
func (c *Conn) ReportReplaced() Observer {
	reported := false
	return func(j *pb.Job, _ []*pb.StepPoint) {
		if j.GetReplaced() && !reported {
			reported = true
			pipe.Notify(c.on.Log, "another client has taken over %s; this one only watches now, and Ctrl-C here cancels nothing", j.Id)
		}
	}
}

// Delivered tells a running cluster that the user has the result of a job, so that the same call trains anew.
func (c *Conn) Delivered(ctx context.Context, id string) {
	if !c.Attaches() {
		return
	}
	if err := c.Collect(ctx, id); err != nil && !errors.Is(err, client.ErrReplaced) {
		pipe.Notify(c.on.Log, "warning: the same call may get the result of %s again, because it could not be marked as collected: %v", id, err)
	}
}
