package runner

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/userio/display"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Workers cannot be added to a temporary cluster, so a job that waits for more would wait forever. This file prevents
// and detects such waits.

const (
	// waitCheckEvery is how often to check for a job that is waiting for workers that will never come.
	waitCheckEvery = 500 * time.Millisecond
	// restartTime is how long a restarted worker may take to connect.
	restartTime = 30 * time.Second
)

// fitRequest returns a copy of the request whose job requires no more than the given number of workers, and no worker
// labels. The adjusted job trains the same model.
func fitRequest(ctx context.Context, given *jobfile.Job, r *pb.SubmitRequest, workers int) (*pb.SubmitRequest, error) {
	spec, fitted := given.Spec, proto.CloneOf(r)
	// Resolve the job before lowering workers.min, because the default number of lanes (slices of the batch) depends on
	// the original value.
	if spec.Workers.Min > workers && (spec.Scale != nil || !spec.Has("lanes") && (len(spec.Pretrained) > 0 || spec.Auto != nil)) {
		if _, err := given.Resolve(ctx); err != nil {
			return nil, err
		}
		useResolved(fitted, given)
	}

	if spec.Workers.Labels != "" { // Drop the label requirement. The workers run on this machine, which has the data anyway.
		fitted.Overrides = append(fitted.Overrides, "workers.labels=null")
	}
	if spec.Workers.Min <= workers {
		return fitted, nil
	}
	fitted.Overrides = append(fitted.Overrides, fmt.Sprint("workers.min=", workers))
	return fitted, nil
}

// checkWorkers returns an error if there are fewer workers than the job's workers.min, and running on fewer would
// change its model.
func checkWorkers(spec *job.Spec, workers int) error {
	if spec.Exact || spec.Workers.Min <= workers {
		return nil
	}
	return usererr.Usage(usererr.Hint(
		fmt.Errorf("--workers %d is less than the job's workers.min. With arithmetic: fast, fewer workers would train a different model",
			workers),
		fmt.Sprintf("use --workers %d, or %s", spec.Workers.Min, remedy.Set("workers.min", workers))))
}

// localWorkers is the part of a temporary cluster that a waitMonitor needs to inspect and restart workers.
type localWorkers interface {
	// states reports whether each worker is running, by worker name.
	states() map[string]bool
	Restart(name string) error
}

type processes struct{ *localcluster.Cluster }

func (c processes) states() map[string]bool {
	running := map[string]bool{}
	for _, p := range c.Processes() {
		if !strings.HasPrefix(p.Name, "w") {
			continue
		}
		select {
		case <-p.Done():
			running[p.Name] = false
		default:
			running[p.Name] = true
		}
	}
	return running
}

// waitMonitor monitors a temporary cluster for jobs that are stuck waiting for workers. If a job is waiting after
// workers have died, it restarts each dead worker once.
type waitMonitor struct {
	workers localWorkers
	jobs    func(context.Context) ([]*pb.Job, error)
	warn    io.Writer
	// restarts is false if the workers cannot be restarted, because they run as goroutines.
	restarts bool

	restarted   []string
	restartedAt time.Time
}

// await polls the cluster's jobs. It returns an error as soon as a job is waiting for workers that will never be
// available, or nil when ctx is done.
func (w *waitMonitor) await(ctx context.Context) error {
	for ctxtime.Sleep(ctx, waitCheckEvery) == nil {
		jobs, _ := w.jobs(ctx) // Ignore the error: the command's own requests to the cluster report it.
		for _, j := range jobs {
			if j.GetState() != pb.JobState_JOB_STATE_QUEUED && j.GetState() != pb.JobState_JOB_STATE_WAITING {
				continue
			}
			if err := w.check(j); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
	return nil
}

// check restarts dead workers for a waiting job, and returns an error if the job can never run.
func (w *waitMonitor) check(j *pb.Job) error {
	alive, states := 0, w.workers.states()
	for _, name := range slices.Sorted(maps.Keys(states)) {
		if !states[name] && w.restarts && !slices.Contains(w.restarted, name) {
			w.restarted, w.restartedAt = append(w.restarted, name), time.Now()
			states[name] = w.workers.Restart(name) == nil
			if states[name] {
				fmt.Fprintf(w.warn, "lockstep: restarting %s, because the job waits for workers\n", name)
			}
		}
		if states[name] {
			alive++
		}
	}
	lacksMemory := j.GetWait().GetKind() == pb.Wait_KIND_MEMORY
	switch need := int(j.GetWorkersMin()); {
	case alive < need:
		return usererr.Hint(fmt.Errorf("the job needs %s (workers.min), but only %d of %d are running", display.Plural(need, "worker"), alive, len(states)),
			fmt.Sprintf("workers are usually killed because memory runs out; use fewer of them, with %s", remedy.Set("workers.min", max(alive, 1))))
	case lacksMemory && time.Since(w.restartedAt) > restartTime:
		return fmt.Errorf("this machine has too little memory to run the job (%s)", j.GetReason())
	}
	return nil
}

// silentWorkerReason is shown as the reason of a local job that waits for a worker that has lost its connection.
const silentWorkerReason = "a worker process is not responding, perhaps because this machine is overloaded; the training continues when it responds"

// explainLocalWaits returns an observer that passes the updates of a local job on to the given observers. While too few
// workers are connected, it replaces the job's reason. The coordinator advises starting more workers, which the user of
// a temporary cluster cannot do.
func explainLocalWaits(ctx context.Context, nodes func(context.Context) (*pb.NodesResponse, error), observers []Observer) Observer {
	return func(j *pb.Job, points []*pb.StepPoint) {
		if j.GetState() == pb.JobState_JOB_STATE_QUEUED || j.GetState() == pb.JobState_JOB_STATE_WAITING {
			// After an error, keep the coordinator's reason. The watch itself reports a coordinator that has failed.
			if answer, err := nodes(ctx); err == nil && countConnected(answer) < int(j.GetWorkersMin()) {
				j = proto.CloneOf(j)
				j.Reason = silentWorkerReason
			}
		}
		notifyAll(observers, j, points)
	}
}

// countConnected returns the number of workers that are connected to the leader.
func countConnected(nodes *pb.NodesResponse) (connected int) {
	for _, w := range nodes.GetWorkers() {
		if w.GetAlive() {
			connected++
		}
	}
	return connected
}
