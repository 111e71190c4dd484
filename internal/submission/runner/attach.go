package runner

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Attach controls what happens when a command is repeated on a running cluster that still has the job from an earlier,
// identical command. Attaching means taking over that job instead of queuing a new one.
type Attach int

const (
	// AttachNever always queues a new job, and no later command can attach to it.
	AttachNever Attach = iota
	// AttachUnfinished attaches to an earlier job whose client has gone away, unless that job's result was already
	// collected.
	AttachUnfinished
	// AttachCancelled is like AttachUnfinished, but also resumes a cancelled job. It is for commands that cancel their
	// job when they are interrupted.
	AttachCancelled
	// AttachFresh ends the jobs that AttachUnfinished would attach to, and queues a new job instead.
	AttachFresh
)

// identifyCall sets the request fields by which the cluster recognizes a repetition of the same command.
func (t *Target) identifyCall(r *pb.SubmitRequest) {
	if t.Attach != AttachNever {
		r.AttachKey, r.ResumeCancelled, r.WantsLease = account(), t.Attach == AttachCancelled, true
		r.CallDigest, r.ScaleOverride = t.expansion.Digest, t.expansion.Override
	}
}

// earlierScale asks the cluster which concrete machine settings replaced "machines: all" when the same command was run
// before. It implements jobfile.File.EarlierScale.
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
		// Ignore other errors. The caller asks for a description of the workers next, and that request reports them
		// better.
		return nil
	})
	return id, override, err
}

// Attaches reports whether running this command again can take over (attach to) the jobs that are submitted through
// this connection, instead of queuing new ones.
func (c *Conn) Attaches() bool { return c.Local == nil && c.on.Attach != AttachNever }

// SameCall returns the words with which messages refer to running the same command or Python call again, which would
// take over this target's job.
func (t *Target) SameCall() string {
	call, fresh := "the same call", "fresh=True"
	if t.Launch != nil && pipe.Of(t.Log) == nil {
		call, fresh = "the same command", "--fresh"
	}
	if t.Attach == AttachFresh {
		return call + " without " + fresh
	}
	return call
}

// submitFresh makes sure that a submission creates a new job. If the cluster answers with the job of an earlier,
// identical command instead, submitFresh ends that job and submits again. This way the leader decides which jobs belong
// to the same command, and jobs whose clients are still connected are left alone.
func (c *Conn) submitFresh(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	for {
		// Submit a copy, so that each attempt gets its own request id.
		answer, err := c.submitAnnounced(ctx, spec, proto.CloneOf(request))
		if err != nil || !answer.Attached {
			return answer, err
		}

		if err := c.endEarlier(ctx, answer.JobId); err != nil && !errors.Is(err, client.ErrReplaced) {
			return nil, fmt.Errorf("cannot start over, because the earlier job %s with the same settings and data could not be ended: %w", answer.JobId, err)
		}
	}
}

// endEarlier ends the job of an earlier command, so that no command attaches to it again. It cancels an unfinished job,
// and marks the result of a finished job as collected. The job's model is not deleted.
func (c *Conn) endEarlier(ctx context.Context, id string) error {
	_, err := c.Abandon(ctx, id, errors.New("the training was started over as a new job, with fresh=True or --fresh"))
	if err == nil {
		pipe.Notify(c.on.Log, "cancelled %s, an earlier job with the same settings and data, to start over", id)
		return nil
	}

	j, _ := c.Job(ctx, id) // Ignore the error: if this request fails too, the error from Abandon is returned.
	switch j.GetState() {
	case pb.JobState_JOB_STATE_SUCCEEDED:
		return c.Collect(ctx, id)
	case pb.JobState_JOB_STATE_FAILED:
		return nil
	}
	return err
}

// submitAnnounced uploads and submits a job. It announces the job first, so that the cluster lists it while the upload
// is in progress.
func (c *Conn) submitAnnounced(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (answer *pb.SubmitResponse, err error) {
	goesOn, err := c.Announce(ctx, request, func(ctx context.Context) error {
		answer, err = c.on.Send.Submit(ctx, c.Client, spec, request, c.on.Log)
		return err
	})
	if ctx.Err() != nil && errors.Is(err, client.ErrUnreachable) {
		pipe.Notify(c.on.Log, "could not withdraw the job, because the cluster does not answer; if `lockstep jobs` lists it later, `lockstep cancel` ends it")
		return nil, ctx.Err()
	}
	// Inside `lockstep run`, the job ends with the launch, which explains how to continue.
	if goesOn != "" && ctx.Err() != nil && c.on.Launch == nil {
		pipe.Notify(c.on.Log, "%s keeps running on the cluster; `lockstep watch %[1]s` follows it, and `lockstep cancel %[1]s` ends it", goesOn)
	}
	return answer, err
}

// reportAttached tells the user if the command attached to the job of an earlier command.
func (c *Conn) reportAttached(answer *pb.SubmitResponse) {
	switch {
	case answer.GetFinished():
		pipe.Notify(c.on.Log, "attached to %s, an earlier job with the same settings and data that has already finished; collecting its result instead of training again", answer.JobId)
	case answer.GetAttached() && c.on.Launch != nil:
		// A launch also continues a job whose settings have changed, in which case the cluster adds a note.
		pipe.Notify(c.on.Log, "attached to %s, an earlier job that has not finished; continuing it instead of starting a new job", answer.JobId)
	case answer.GetAttached():
		pipe.Notify(c.on.Log, "attached to %s, an earlier job with the same settings and data that has not finished; continuing it instead of starting a new job", answer.JobId)
	}
}

// ReportReplaced returns an observer that prints a message, at most once, if another client takes over the job.
func (c *Conn) ReportReplaced() Observer {
	reported := false
	return func(j *pb.Job, _ []*pb.StepPoint) {
		if j.GetReplaced() && !reported {
			reported = true
			pipe.Notify(c.on.Log, "another client has taken over %s; this client now only watches the job, so Ctrl-C here will not cancel it", j.Id)
		}
	}
}

// Delivered marks a job's result as collected on a running cluster. Repeating the command then trains a new job instead
// of attaching to this one.
func (c *Conn) Delivered(ctx context.Context, id string) {
	if !c.Attaches() {
		return
	}
	if err := c.Collect(ctx, id); err != nil && !errors.Is(err, client.ErrReplaced) {
		pipe.Notify(c.on.Log, "warning: could not mark the result of %s as collected, so submitting the same job again may return this result instead of training: %v", id, err)
	}
}
