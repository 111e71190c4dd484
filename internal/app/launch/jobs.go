package launch

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/outfile"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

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
		if job.GetEndedAt() == nil {
			if _, err := f.client.Cancel(ctx, job.GetId()); err != nil {
				return fmt.Errorf("cancel the job %s of an earlier launch: %w", job.GetId(), err)
			}
		}
	}
	return err
}

// saveRequestedModels waits for the jobs that the command has submitted without downloading their models, and writes
// those to the working directory. They would otherwise vanish with the cluster.
func (f *first) saveRequestedModels(ctx context.Context) error {
	jobs, _, err := f.client.JobSummaries(ctx, true)
	if err != nil {
		return err
	}

	for _, job := range jobs {
		id := job.GetId()
		if !f.cluster.ModelRequested(id) {
			continue
		}
		if job.GetEndedAt() == nil {
			f.log.Printf("the command has ended; waiting for its job %s", id)
		}
		if job, err = runner.Follow(ctx, f.client, id); err != nil {
			return err
		}
		if job.GetState() == pb.JobState_JOB_STATE_CANCELLED {
			continue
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
	}
	return nil
}

// hasWorkToContinue reports whether the state must be kept for the next launch. After a command that has succeeded, that
// is so only if it has left a job unfinished. Otherwise any job counts, even one whose model nobody has downloaded yet.
func (f *first) hasWorkToContinue(ctx context.Context, succeeded bool) bool {
	ctx, cancel := context.WithTimeout(ctx, connect.AnswerTimeout)
	defer cancel()
	jobs, _, err := f.client.JobSummaries(ctx, false)
	if err != nil {
		return true
	}

	for _, job := range jobs {
		if !succeeded {
			return true
		}
		if job.GetEndedAt() == nil {
			f.log.Printf("warning: the command has ended before its job %s, which stops with the cluster; make the command wait for it", job.GetId())
			return true
		}
	}
	return false
}
