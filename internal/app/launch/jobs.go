package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const stuckCheckInterval = 2 * time.Second

// cancelEarlierJobs waits for the coordinator, and cancels the jobs and searches that an interrupted launch has left.
// The user may have changed the script since, and then they would occupy the workers for nothing. A cancelled job keeps
// its checkpoint, and resumes when the command asks for the same job again.
func (f *first) cancelEarlierJobs(ctx context.Context) error {
	var searches []*pb.Search
	var err error
	if stopped := poll(ctx, func(time.Duration) bool {
		searches, err = f.client.Searches(ctx)
		return !errors.Is(err, client.ErrUnreachable)
	}, func() {
		f.log.Printf("waiting for the coordinator to read its state in %s", f.state.path)
	}); stopped != nil || err != nil {
		return errors.Join(stopped, err)
	}

	for _, search := range searches {
		if search.GetEndedAt() == nil {
			if _, err := f.client.CancelSearch(ctx, search.GetId()); err != nil {
				return fmt.Errorf("cancel the search %s of an earlier launch: %w", search.GetId(), err)
			}
		}
	}

	jobs, _, err := f.client.JobSummaries(ctx, false)
	for _, job := range jobs {
		f.earlier = append(f.earlier, job.GetId())
		if job.GetEndedAt() == nil {
			if _, err := f.client.Cancel(ctx, job.GetId()); err != nil {
				return fmt.Errorf("cancel the job %s of an earlier launch: %w", job.GetId(), err)
			}
		}
	}
	return err
}

// abortIfStuck ends the launch if a job waits for workers that will never come, instead of blocking the machines until
// the scheduler's time limit. It returns when ctx ends.
func (f *first) abortIfStuck(ctx context.Context) {
	stuckSince := map[string]time.Time{}
	for ctxtime.Sleep(ctx, stuckCheckInterval) == nil {
		mayReturn := len(f.roster.missing()) > 0 && (f.Task.Restarts || len(f.Hosts) > 0)
		jobs, _, _ := f.client.JobSummaries(ctx, false) // the command reports a coordinator that does not answer

		for _, job := range jobs {
			id := job.GetId()
			lacksWorkers := job.GetWait().GetKind() == pb.Wait_KIND_MEMORY || int(job.GetWorkersMin()) > len(f.roster.present())
			switch {
			case job.GetEndedAt() != nil || !lacksWorkers || mayReturn:
				delete(stuckSince, id)
			case stuckSince[id].IsZero():
				stuckSince[id] = time.Now()
			case time.Since(stuckSince[id]) > f.Wait:
				f.abort(fmt.Errorf("%s has not run for %s (%s); start the same command on more or larger machines", id, f.Wait, job.GetReason()))
				return
			}
		}
	}
}

// saveModels writes the models that the command has left on the cluster to the working directory, because they would
// vanish with it. That happens after `lockstep submit` without --out, so it also waits for such jobs to end.
func (f *first) saveModels(ctx context.Context) error {
	searches, err := f.client.Searches(ctx)
	if err != nil {
		return err
	}
	isTrial := map[string]bool{}
	for _, search := range searches {
		for _, trial := range search.GetTrials() {
			isTrial[trial.GetJobId()] = true
		}
	}

	jobs, _, err := f.client.JobSummaries(ctx, true)
	for _, job := range jobs {
		id := job.GetId()
		switch state := job.GetState(); {
		case job.GetCollected() || isTrial[id] || state == pb.JobState_JOB_STATE_CANCELLED:
			continue
		case state == pb.JobState_JOB_STATE_FAILED:
			if !slices.Contains(f.earlier, id) { // the script may have expected the failure, so this is no error
				f.log.Printf("warning: %s has failed: %s", id, job.GetError())
			}
			continue
		case job.GetEndedAt() == nil:
			f.log.Printf("the command has ended; waiting for its job %s", id)
		}
		err = errors.Join(err, f.saveModel(ctx, id)) // one failure must not cost the other models
	}
	return err
}

// saveModel waits for a job, and downloads its model.
func (f *first) saveModel(ctx context.Context, id string) error {
	following, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	job, err := runner.Follow(following, f.client, id, func(job *pb.Job, _ []*pb.StepPoint) {
		if job.GetWait().GetClientLost() {
			giveUp(fmt.Errorf("%s needs the script that has submitted it, which has ended; make the command wait for that script", id))
		}
	})
	if err != nil {
		return cmp.Or(context.Cause(following), err)
	}
	if err := runner.Outcome(job); err != nil {
		return err
	}

	// Every launch numbers its jobs from 1, so a file that is named by the id would replace the model of another launch.
	path := fmt.Sprintf("%s-%.8s.safetensors", job.GetName(), job.GetWeightsSha256())
	if err := outfile.Download(ctx, f.client, id, path); err != nil {
		return err
	}
	f.log.Printf("the model of %s is in %s", id, path)
	return nil
}

// hasWorkToContinue reports whether the state must be kept for the next launch. After a failure or a signal, any job
// counts. After a success, only unfinished work does.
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

		// The same command may train something else, after an edit of its script or with other environment variables.
		if job.GetState() == pb.JobState_JOB_STATE_CANCELLED && !job.GetCollected() && slices.Contains(f.earlier, job.GetId()) {
			f.log.Printf("an earlier launch has left the job %s unfinished, and this command has not asked for it", job.GetId())
			return true
		}
	}
	return false
}
