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
		"memory":                {job: memory, want: "too little memory, so the job would keep waiting for 4 workers"},
		"an unneeded worker":    {job: &pb.Job{State: running, WorkersMin: 1}, dead: true},
		"a worker that returns": {job: &pb.Job{State: waiting, WorkersMin: 2}, dead: true, restarts: 1},
		"one that dies again":   {job: &pb.Job{State: waiting, WorkersMin: 2}, dead: true, doomed: true, restarts: 1, want: "needs 2 workers (workers.min), and only 1 of 2 run"},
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
