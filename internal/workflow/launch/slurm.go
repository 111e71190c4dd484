package launch

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// squeueTimeout is short, because a launch may ask Slurm in the few seconds between SIGTERM and SIGKILL.
const squeueTimeout = 10 * time.Second

// slurmQueue returns the ids of this user's Slurm jobs that are pending, running or suspended.
//
// A job that was requeued and a job that was cancelled get the same signal, and leave the same state folder. Only Slurm
// knows which of them will return.
type slurmQueue func() ([]string, error)

// newSlurmQueue returns a queue that asks Slurm once, when it is first needed.
func newSlurmQueue() slurmQueue {
	return sync.OnceValues(func() ([]string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), squeueTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "squeue", "--noheader", "--all", "--array", "--format=%A", "--user="+strconv.Itoa(os.Getuid()))
		cmd.WaitDelay = time.Second
		// A default such as SQUEUE_PARTITION could hide a job.
		cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SQUEUE_") })
		ids, err := cmd.Output()
		return strings.Fields(string(ids)), err
	})
}

// isSlurmJob reports whether an id (Task.Job) comes from Slurm, whose ids are numbers.
func isSlurmJob(job string) bool {
	_, err := strconv.Atoi(job)
	return err == nil
}

// has reports whether the job with the given id (Task.Job) is in the queue. The answer is unknown for a job of another
// launcher, outside Slurm, and if squeue fails, as it does in many containers.
func (q slurmQueue) has(job string) (queued, known bool) {
	if !isSlurmJob(job) || os.Getenv("SLURM_CLUSTER_NAME") == "" {
		return false, false
	}
	ids, err := q()
	return slices.Contains(ids, job), err == nil
}
