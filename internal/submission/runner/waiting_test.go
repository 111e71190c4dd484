package runner

import (
	"context"
	"io"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// fakeWorkers are workers that run, or not. Those that are doomed die again after a restart.
type fakeWorkers struct {
	running  map[string]bool
	doomed   bool
	restarts int
}

func (f *fakeWorkers) states() map[string]bool { return maps.Clone(f.running) }

func (f *fakeWorkers) Restart(name string) error {
	f.running[name] = !f.doomed
	f.restarts++
	return nil
}

// A job of a temporary cluster may wait for other jobs, but not for workers or memory that cannot come.
func TestWaits(t *testing.T) {
	const waiting, running = pb.JobState_JOB_STATE_WAITING, pb.JobState_JOB_STATE_RUNNING
	memory := &pb.Job{State: waiting, Wait: &pb.Wait{Kind: pb.Wait_KIND_MEMORY}, Reason: "waiting for 4 workers"}
	for name, c := range map[string]struct {
		job          *pb.Job
		dead, doomed bool
		restarts     int
		after        time.Duration
		want         string
	}{
		"other jobs":            {job: &pb.Job{State: waiting, WorkersMin: 2, Reason: "waiting for workers: 2 needed, 0 free, 2 alive"}},
		"memory":                {job: memory, want: "memory to run the job (waiting for 4 workers)"},
		"an unneeded worker":    {job: &pb.Job{State: running, WorkersMin: 1}, dead: true},
		"a worker that returns": {job: &pb.Job{State: waiting, WorkersMin: 2}, dead: true, restarts: 1},
		"one that dies again":   {job: &pb.Job{State: waiting, WorkersMin: 2}, dead: true, doomed: true, restarts: 1, want: "needs 2 workers (workers.min), but only 1 of 2"},
		"its memory":            {job: memory, dead: true, restarts: 1, after: restartTime, want: "too little memory"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			workers, began := &fakeWorkers{running: map[string]bool{"w1": true, "w2": !c.dead}, doomed: c.doomed}, time.Now()
			w := &waitMonitor{workers: workers, warn: io.Discard, restarts: true, jobs: func(context.Context) ([]*pb.Job, error) {
				return []*pb.Job{{State: pb.JobState_JOB_STATE_SUCCEEDED, WorkersMin: 9}, c.job}, nil
			}}
			err := w.await(ctx)
			if (err == nil) != (c.want == "") || workers.restarts != c.restarts {
				t.Errorf("%s: error %v after %d restarts", name, err, workers.restarts)
			}
			if took := time.Since(began); err != nil && (!strings.Contains(err.Error(), c.want) || took < c.after || took > c.after+2*time.Second) {
				t.Errorf("%s: after %s: %v", name, took, err)
			}
		})
	}
}

// The user of a local training has started no workers, and must not be told to start more of them.
func TestLocalJobExplainsASilentWorker(t *testing.T) {
	const original = "the coordinator's reason"
	for name, c := range map[string]struct {
		state     pb.JobState
		connected bool
		err       error
		want      string
	}{
		"silent during the training": {state: pb.JobState_JOB_STATE_WAITING, want: silentWorkerReason},
		"silent before the start":    {state: pb.JobState_JOB_STATE_QUEUED, want: silentWorkerReason},
		"waiting for another cause":  {state: pb.JobState_JOB_STATE_WAITING, connected: true, want: original},
		"no list of workers":         {state: pb.JobState_JOB_STATE_WAITING, err: io.EOF, want: original},
		"the job has ended":          {state: pb.JobState_JOB_STATE_FAILED, want: original},
	} {
		nodes := func(context.Context) (*pb.NodesResponse, error) {
			return &pb.NodesResponse{Workers: []*pb.Worker{{Alive: c.connected}}}, c.err
		}
		var shown string
		observe := explainLocalWaits(t.Context(), nodes, []Observer{nil, func(j *pb.Job, _ []*pb.StepPoint) { shown = j.GetReason() }})

		j := &pb.Job{State: c.state, WorkersMin: 1, Reason: original}
		observe(j, nil)
		if shown != c.want {
			t.Errorf("%s: the reason is %q, want %q", name, shown, c.want)
		}
		if j.Reason != original {
			t.Errorf("%s: the caller's job was modified", name)
		}
	}
}
