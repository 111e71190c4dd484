package submissions

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/defaults"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/calls"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// After an upgrade, a repeated command may resolve to another job than before, because the defaults have changed. Its
// earlier job is then recognized by what the user asked for. The request is replaced with that job's resolved text, and
// from there on it is treated like any other repetition. In particular, the data must be the same.

// maxOlderJobs limits the jobs of earlier releases that one request is compared with. Each needs a child process.
const maxOlderJobs = 8

// olderJob is a job that an earlier release has resolved.
type olderJob struct {
	*cluster.Job
	text      []byte
	ofSibling bool // ofSibling is true for a job of another launch.
}

// continueOlder attaches the client to the job that the same command started under an earlier release. If that job is
// cancelled or belongs to another launch, continueOlder prepares the next stages to resume it.
func (c *candidate) continueOlder(ctx context.Context) (*pb.SubmitResponse, error) {
	if c.op.AttachKey == "" || c.op.Resumes != nil {
		return nil, nil
	}

	var warnings []string
	for _, j := range c.olderJobs(ctx) {
		if !c.asksFor(ctx, j) {
			if j.Call.Digest == "" && !j.Phase.Ended() && !j.ofSibling {
				warnings = append(warnings, fmt.Sprintf("warning: job %s has the same name and is unfinished, but the earlier release that queued it "+
					"did not record its command. If you meant to continue it, cancel the new job and run `lockstep watch %[1]s`", j.ID))
			}
			continue
		}

		older, answer, err := c.asOlder(ctx, j)
		if answer != nil || err != nil {
			return answer, err
		}
		if older != nil {
			*c = *older
			return nil, nil
		}
	}
	c.advice = append(c.advice, warnings...)
	return nil, nil
}

// olderJobs returns the jobs of earlier releases that the request might continue, in this cluster and in those of other
// launches.
func (c *candidate) olderJobs(ctx context.Context) (jobs []olderJob) {
	add := func(j *cluster.Job, text []byte, ofSibling bool) {
		if v := defaults.MarkOf(text).Version; v != 0 && v < defaults.Newest && len(jobs) < maxOlderJobs {
			jobs = append(jobs, olderJob{j, text, ofSibling})
		}
	}

	for _, j := range calls.Continuable(c.State.Clone(), c.op) {
		if text, err := c.Files.Text(ctx, j.Spec, j.Texts.Spec); err == nil {
			add(j, text, false)
		}
	}
	if c.plan.request.ResumeCancelled {
		for j, text := range c.Siblings.Named(c.op.Name) {
			add(j, text, true)
		}
	}
	return jobs
}

// asksFor reports whether the request comes from the same command as a job.
func (c *candidate) asksFor(ctx context.Context, j olderJob) bool {
	// Since release 0.13, a job has the digest of what its user wrote. The folds of a cross-validation share the digest
	// of their plan, so that does not identify a job.
	if j.Call.Digest != "" && c.op.Call.Digest != "" && j.Call.Scale == "" {
		return j.Call.Digest == c.op.Call.Digest
	}

	// An override that the user has left out would look like an old default.
	if !calls.KeepsSettings(j.Settings, slices.Concat(c.op.Settings, c.plan.request.AppliedOverrides)) {
		return false
	}
	same, _ := c.Intake.Repeats(ctx, intake.Request{Job: c.plan.request, Resolved: c.op.Spec, Earlier: j.text})
	return same // After an error, the request gets a job of its own.
}

// asOlder prepares the request again, with the resolved job of j. If the client has attached to j, it returns the
// response. If j can be resumed or adopted, it returns the candidate that does so. Otherwise all results are nil.
func (c *candidate) asOlder(ctx context.Context, j olderJob) (*candidate, *pb.SubmitResponse, error) {
	older := *c
	older.plan.request = proto.CloneOf(c.plan.request)
	older.plan.request.JobYaml, older.plan.request.Overrides, older.plan.request.Notes = j.text, nil, nil
	if _, err := older.checkJob(ctx); err != nil {
		return nil, nil, ctx.Err() // The job does not fit the request's files, so the command is another one.
	}

	// The number of workers does not affect the model, so the new request decides it.
	op := older.op
	op.MinWorkers, op.MaxWorkers, op.PreferWorkers = min(c.op.MinWorkers, op.Lanes), min(c.op.MaxWorkers, op.Lanes), c.op.PreferWorkers
	op.Settings = c.op.Settings
	older.advice = append(slices.Clip(c.advice), "an earlier release began this training, so the job keeps the settings that it had then")

	if answer, err := older.attachPrepared(ctx); answer != nil || err != nil {
		return nil, answer, err
	}
	if op.Resumes == nil && !(j.ofSibling && c.Siblings.Suits(op, j.Job, c.plan.request.FindOnly)) {
		return nil, nil, nil
	}
	return &older, nil, nil
}
