package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// wholeBatch are layers with which a worker needs all its lanes in memory at once.
const wholeBatch = "dense: 256, batch_norm,"

// memoryFor returns the bytes with which a worker can train a number of lanes of the job, but not one more.
func (j longJob) memoryFor(t *testing.T, lanes int) int64 {
	r := j.request(t, folder(t))
	spec, err := job.Reader{Kinds: kinds(nil, nil)}.Decode(r.FileName, r.JobYaml, r.Overrides)
	if err != nil {
		t.Fatal(err)
	}
	outline, err := prepare.Outline(context.Background(), spec, r.DataRoot)
	if err != nil {
		t.Fatal(err)
	}
	return int64((outline.MinMemory(lanes)+outline.MinMemory(lanes+1))/2 + outline.ThreadMemory(1))
}

// tightJob fits on four workers, but not on fewer.
func tightJob(t *testing.T) (longJob, site) {
	j := longJob{lanes: 4, steps: 30, lane: time.Second, layers: wholeBatch}
	limit := j.memoryFor(t, 1)
	return j, site{workers: 4, equip: func(m *machine) { m.memory = limit }}
}

// Somebody's tiny job does not take the workers that a job's memory needs.
func TestSharingKeepsWorkersForMemory(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	j, s := tightJob(t)
	j.run(t, s, func(r *trial) {
		r.reaches(2, time.Minute)
		tiny := r.submit(longJob{lanes: 4, steps: 5, lane: time.Second}.request(r.t, folder(r.t)))
		r.succeeds(2 * time.Minute)
		r.costs(1, 0)
		r.within(time.Minute, "the tiny job", func() bool {
			other, _ := r.client.Job(context.Background(), tiny)
			return other.GetState() == pb.JobState_JOB_STATE_SUCCEEDED
		})
	})
}

// A job waits while too few workers are left for its memory, and keeps its state.
func TestJobWaitsForMemory(t *testing.T) {
	t.Parallel()
	j, s := tightJob(t)
	j.run(t, s, func(r *trial) {
		r.reaches(5, time.Minute)
		r.kill(fault{who: "w4"})
		if r.wait(time.Minute); r.job.GetState() != pb.JobState_JOB_STATE_WAITING {
			r.t.Errorf("with three workers the job is %s: %s", r.job.GetState(), r.job.GetReason())
		}
		r.addWorkers(1)
		r.within(10*time.Second, "w5", func() bool { return slices.Contains(r.members(), "w5") })
		r.succeeds(time.Minute)
		r.costs(3, 1)
	})
}

// A job avoids a worker while other programs have its memory.
func TestFreeMemory(t *testing.T) {
	t.Parallel()
	occupy := func(m *machine) {
		if m.id == "w2" {
			m.available.Store(1)
		}
	}
	longJob{lanes: 2, steps: 30, lane: time.Second}.run(t, site{workers: 2, equip: occupy}, func(r *trial) {
		r.reaches(5, time.Minute)
		if !slices.Equal(r.members(), []string{"w1"}) {
			r.t.Errorf("members %v", r.members())
		}

		r.machines["w2"].available.Store(1 << 40)
		r.within(15*time.Second, "w2", func() bool { return len(r.members()) == 2 })
		r.succeeds(time.Minute)
	})
}

// A worker that is killed whenever it has joined costs a job less than a tenth, and a warning names it.
func TestDyingWorkerCostsLittle(t *testing.T) {
	t.Parallel()
	const steps, alone = 200, 400 * time.Second
	longJob{lanes: 2, steps: steps, lane: time.Second}.run(t, site{workers: 2}, func(r *trial) {
		deaths, warned := 0, false
		joined := func() bool { return r.over() || slices.Contains(r.members(), "w2") }
		for ; r.watch(alone, joined) && !r.over(); deaths++ {
			warned = warned || strings.Contains(fmt.Sprint(r.job.GetWarnings()), "keep dying (w2)")
			r.kill(fault{who: "w2"})
			r.within(time.Minute, "a ring without w2", func() bool { return r.over() || len(r.members()) == 1 })
			r.restartAll()
		}
		if took := time.Since(r.began); took > alone*11/10 || deaths > 6 || !warned {
			r.t.Errorf("%s with %d deaths, warned: %t", took, deaths, warned)
		}
	})
}
