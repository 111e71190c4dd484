package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/app/connect"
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
	jobs, _, err := f.client.JobSummaries(ctx, true)
	if err == nil {
		_, err = fmt.Fprintln(file, progressOf(jobs))
	}
	if err := errors.Join(err, file.Close()); err != nil {
		f.log.Printf("warning: could not record the progress in %s: %v", file.Name(), err)
	}
}

// progressOf returns three words, given all jobs in the order of their submission:
//
//   - The hash of the model of the latest job that has succeeded, or "none".
//   - The total number of steps that the other jobs have reached.
//   - The number of jobs that the command has deleted. `lockstep tune` deletes every trial that it has finished, so a
//     search leaves no other trace of its progress.
func progressOf(jobs []*pb.Job) string {
	model, steps, deleted := "none", int64(0), 0
	for i, job := range jobs {
		// An id has the form NAME-NUMBER, and a launch numbers its jobs from 1. A submission that was refused also
		// leaves a gap, which at worst lets the script requeue a job that it could have stopped.
		if number, err := strconv.Atoi(job.GetId()[strings.LastIndex(job.GetId(), "-")+1:]); err == nil {
			deleted = number - (i + 1)
		}
		if job.GetState() == pb.JobState_JOB_STATE_SUCCEEDED {
			model = job.GetWeightsSha256()
		} else {
			steps += int64(job.GetCursor().GetEpoch())*job.GetStepsPerEpoch() + job.GetCursor().GetStep()
		}
	}
	return fmt.Sprintf("%s %d %d", model, steps, deleted)
}
