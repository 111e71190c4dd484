package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// progressVariable is the environment variable that names the file for first.recordProgress.
const progressVariable = "LOCKSTEP_PROGRESS_FILE"

// recordProgress tells deploy/lockstep.sbatch how far the launch has come, so that the script can stop requeueing a job
// that gets no further. The script asks for that by creating a file before it ends the launch.
func (f *first) recordProgress(ctx context.Context) {
	if f.client == nil {
		return // The cluster has not started.
	}
	file, err := os.OpenFile(os.Getenv(progressVariable), os.O_WRONLY, 0)
	if err != nil {
		return // Nobody has asked.
	}

	ctx, cancel := context.WithTimeout(ctx, connect.AnswerTimeout)
	defer cancel()
	jobs, _, err := f.client.JobSummaries(ctx, false)
	if err == nil {
		// `lockstep tune` deletes every trial that it has finished, so a search leaves no other trace of its progress.
		deleted := coordinator.Sibling{DataDir: filepath.Join(f.state.path, coordinatorDir)}.DeletedJobs()
		_, err = fmt.Fprintln(file, progressOf(jobs), deleted)
	}
	if err := errors.Join(err, file.Close()); err != nil {
		f.log.Printf("warning: could not record the progress in %s: %v", file.Name(), err)
	}
}

// progressOf returns two words: the hash of the model of the latest job that has succeeded, or "none", and the total
// number of steps that the other jobs have reached.
func progressOf(jobs []*pb.Job) string {
	model, steps := "none", int64(0)
	for _, job := range jobs {
		if job.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
			model = job.GetWeightsSha256()
		} else {
			steps += int64(job.GetCursor().GetEpoch())*job.GetStepsPerEpoch() + job.GetCursor().GetStep()
		}
	}
	return fmt.Sprint(model, " ", steps)
}
