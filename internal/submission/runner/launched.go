package runner

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/pipe"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const (
	// idleCheckInterval is how often ReportIdle asks the cluster why a job uses fewer workers than `lockstep run` has
	// started.
	idleCheckInterval = 2 * time.Second
	// shrinkGrace is how long ReportIdle stays quiet after a job loses a worker. A dead machine looks like an idle one
	// until its heartbeats time out.
	shrinkGrace = 15 * time.Second
)

// UseLaunch points the target at the cluster that an enclosing `lockstep run` has started.
func (t *Target) UseLaunch(launch *launchenv.Cluster) {
	t.Launch, t.Remote = launch, true
	t.Local.Workers = launch.Workers
	t.Session.Coordinators, t.Session.Security = []string{launch.Address}, launch.Security()
	if t.Send == "" {
		t.Send = "auto"
	}
}

// fitToLaunch adjusts a request so that its job does not wait for more workers than `lockstep run` will ever provide.
// Lost machines are rarely replaced. A job with exact arithmetic is therefore allowed to run on as few as one worker,
// which gives the same model. Its workers.min becomes a preference, so that it still uses that many while they exist.
func (c *Conn) fitToLaunch(ctx context.Context, given *jobfile.Job, request *pb.SubmitRequest) (*pb.SubmitRequest, error) {
	spec := given.Spec
	if spec.Exact {
		fitted, err := fitRequest(ctx, given, request, 1)
		if err == nil && spec.Workers.Min > max(spec.Workers.Prefer, 1) {
			fitted.Overrides = append(fitted.Overrides, fmt.Sprint("workers.prefer=", spec.Workers.Min))
		}
		return fitted, err
	}
	if workers := c.on.Launch.Workers; spec.Workers.Min > workers {
		err := fmt.Errorf("the job's workers.min is %d, but `lockstep run` has %s. With arithmetic: fast, "+
			"fewer workers would train a different model", spec.Workers.Min, display.Plural(workers, "worker"))
		return nil, usererr.Usage(usererr.Hint(err, "start more machines, or use "+remedy.Set("workers.min", workers)))
	}
	return fitRequest(ctx, given, request, spec.Workers.Min)
}

// FindInterrupted returns the id of the unfinished job that a request would continue inside `lockstep run`, or "" if
// there is none. It starts no training.
func (c *Conn) FindInterrupted(ctx context.Context, spec *job.Spec, request *pb.SubmitRequest) (string, error) {
	request = proto.CloneOf(request)
	request.FindOnly, request.Feeds = true, spec.FeedSteps > 0
	c.on.identifyCall(request)
	request, err := c.fitToLaunch(ctx, &jobfile.Job{Spec: spec, Root: request.GetDataRoot()}, request)
	if err != nil {
		return "", err
	}
	answer, err := c.on.Send.Submit(ctx, c.Client, spec, request, c.on.Log)
	return answer.GetJobId(), err
}

// reportStepToPython tells a Python script inside `lockstep run` from which step its job continues. The cluster says so
// in a note, but Python does not print notes.
func (c *Conn) reportStepToPython(ctx context.Context, answer *pb.SubmitResponse) {
	if c.on.Launch == nil || pipe.Of(c.on.Log) == nil || !answer.GetAttached() || answer.GetFinished() {
		return
	}
	j, _ := c.Job(ctx, answer.GetJobId()) // Ignore the error: the job is watched next, which reports it.
	if saved := j.GetCheckpoints(); len(saved) > 0 {
		at := saved[len(saved)-1].GetCursor()
		pipe.Notify(c.on.Log, "the job continues from step %d", int64(at.GetEpoch())*j.GetStepsPerEpoch()+at.GetStep())
	}
}

// ReportIdle returns an observer that tells the user, at most once, if a job leaves some machines of `lockstep run`
// idle. The user asked for those machines, and may be paying for them. Outside `lockstep run`, ReportIdle returns nil.
func (c *Conn) ReportIdle(ctx context.Context, spec *job.Spec) Observer {
	if c.on.Launch == nil {
		return nil
	}

	var nextCheck time.Time
	reported, usedBefore := false, 0
	return func(j *pb.Job, _ []*pb.StepPoint) {
		used := len(j.GetMembers()) + len(j.GetInvited())
		if used < usedBefore {
			nextCheck = time.Now().Add(shrinkGrace)
		}
		usedBefore = used
		if reported || j.GetState() != pb.JobState_JOB_STATE_RUNNING || used >= c.on.Launch.Workers || time.Now().Before(nextCheck) {
			return
		}

		// Fetch the job separately, because only that response includes the scheduler's reason for leaving workers
		// unused. The reason is empty if the other machines are lost or busy.
		nextCheck = time.Now().Add(idleCheckInterval)
		ctx, cancel := context.WithTimeout(ctx, connect.AnswerPatience)
		defer cancel()
		explained, _ := c.Job(ctx, j.GetId())
		if explained.GetUnusedWorkers() == "" {
			return
		}

		reported = true
		advice := "start fewer machines"
		if spec.Scale == nil {
			advice += ", or plan the job for all of them with " + pipe.Phrase(c.on.Log, "--machines all", `machines="all"`)
		}
		if usable := min(c.on.Launch.Workers, int(j.GetLanes()), int(j.GetWorkersMax())); usable > used {
			advice += fmt.Sprintf("; %s uses %d without changing the model", remedy.Set("workers.prefer", usable), usable)
		}
		pipe.Notify(c.on.Log, "%s trains on only %d of the %s\n  %s\n  %s",
			j.GetId(), used, display.Plural(c.on.Launch.Workers, "worker"), explained.GetUnusedWorkers(), advice)
	}
}
