package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const stuckCheckInterval = 2 * time.Second

// awaitCoordinator waits until the coordinator answers.
func (f *first) awaitCoordinator(ctx context.Context) (err error) {
	stopped := poll(ctx, func(time.Duration) bool {
		_, err = f.client.Searches(ctx)
		return !errors.Is(err, client.ErrUnreachable)
	}, func() {
		f.log.Printf("waiting for the coordinator to start in %s", f.state.path)
	})
	return errors.Join(stopped, err)
}

// abortIfStuck ends the launch if a job waits for workers that will never come, instead of blocking the machines until
// the scheduler's time limit. It returns when ctx ends.
func (f *first) abortIfStuck(ctx context.Context) {
	stuckSince := map[string]time.Time{}
	for ctxtime.Sleep(ctx, stuckCheckInterval) == nil {
		mayReturn := len(f.roster.missing()) > 0 && (f.Task.Restarts || len(f.Hosts) > 0)
		// Ignore the error. If the coordinator does not answer, the user's command reports that.
		jobs, _, _ := f.client.JobSummaries(ctx, false)

		for _, job := range jobs {
			id := job.GetId()
			lacksWorkers := job.GetWait().GetKind() == pb.Wait_KIND_MEMORY || int(job.GetWorkersMin()) > len(f.roster.present())
			switch {
			case job.GetEndedAt() != nil || !lacksWorkers || mayReturn:
				delete(stuckSince, id)
			case stuckSince[id].IsZero():
				stuckSince[id] = time.Now()
			case time.Since(stuckSince[id]) > f.Wait:
				f.abort(fmt.Errorf("job %s has been unable to run for %s (%s); start the same command on more "+
					"machines, or on machines with more memory", id, f.Wait, job.GetReason()))
				return
			}
		}
	}
}

// saveModels downloads the models that the user's command has not fetched into the working directory, because they
// would otherwise vanish with the cluster. Such models are left by `lockstep submit` without --out. That command
// returns before its job ends, so saveModels also waits for running jobs.
func (f *first) saveModels(ctx context.Context, c *client.Client) error {
	searches, err := c.Searches(ctx)
	if err != nil {
		return err
	}
	isTrial := map[string]bool{}
	for _, search := range searches {
		for _, trial := range search.GetTrials() {
			isTrial[trial.GetJobId()] = true
		}
	}

	jobs, _, err := c.JobSummaries(ctx, true)
	for _, job := range jobs {
		id := job.GetId()
		switch state := job.GetState(); {
		case job.GetCollected() || isTrial[id] || state == pb.JobState_JOB_STATE_CANCELLED:
			continue
		case state == pb.JobState_JOB_STATE_FAILED:
			// Only warn about a failed job, because the script may have expected the failure.
			f.log.Printf("warning: %s has failed: %s", id, job.GetError())
			continue
		case job.GetEndedAt() == nil:
			f.log.Printf("the command has ended; waiting for its job %s", id)
		}
		err = errors.Join(err, f.saveModel(ctx, c, id)) // Continue after an error, so that the other models are still saved.
	}
	return err
}

// saveModel waits for a job, and downloads its model.
func (f *first) saveModel(ctx context.Context, c *client.Client, id string) error {
	following, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	job, err := runner.Follow(following, c, id, func(job *pb.Job, _ []*pb.StepPoint) {
		if job.GetWait().GetClientLost() {
			giveUp(fmt.Errorf("%s cannot continue, because the script that submitted it has exited, and the job needs its data loader "+
				"or callbacks. If your command starts the script in the background, make it wait until the script has finished", id))
		}
	})
	if err != nil {
		return cmp.Or(context.Cause(following), err)
	}
	if err := runner.Outcome(job); err != nil {
		return err
	}

	// Name the file after the model's hash instead of the job's id. Every launch numbers its jobs from 1, so the id
	// could overwrite the model of another launch.
	path := fmt.Sprintf("%s-%.8s.safetensors", job.GetName(), job.GetWeightsSha256())
	if err := outfile.Download(ctx, c, id, path); err != nil {
		return err
	}
	f.log.Printf("the model of %s is in %s", id, path)
	return nil
}

// hasWorkToContinue reports whether the folder with the coordinator's data must be kept for the next `lockstep run`.
// After a failure or a signal, the folder is kept if the cluster has any job. After a success, it is kept only if a job
// is unfinished.
func (f *first) hasWorkToContinue(ctx context.Context, succeeded bool) bool {
	ctx, cancel := context.WithTimeout(ctx, connect.AnswerTimeout)
	defer cancel()
	jobs, _, err := f.client.JobSummaries(ctx, false)
	if err != nil || !succeeded {
		return err != nil || len(jobs) > 0
	}

	for _, job := range jobs {
		if job.GetEndedAt() == nil {
			f.log.Printf("warning: the command has ended before its job %s, which stops with the cluster; make the command wait for it", job.GetId())
			return true
		}
	}
	return false
}
