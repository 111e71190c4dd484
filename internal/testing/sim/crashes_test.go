package sim

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var crashSeeds = flag.Uint64("crashes", 0, "number of seeds for TestCrashes; 0 leaves it to the tier")

// crashSchedule says when the workers of a job die.
type crashSchedule struct {
	*rand.Rand
	workers int
	fatal   int64         // the step that kills those who compute it
	all     bool          // all members die, not one
	down    time.Duration // until they restart
}

// TestCrashes draws jobs that kill their workers in one step. Each must get a warning and fail. It is then resumed on
// machines that are preempted more often than that, but between which it advances, and must end with the bits of a calm run.
func TestCrashes(t *testing.T) {
	tier.From(t, tier.CI)
	for seed := range cmp.Or(*crashSeeds, tier.Pick[uint64](1, 6)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			d := rand.New(rand.NewPCG(seed, 3))
			s := crashSchedule{d, 2 + d.IntN(2), d.Int64N(4), d.IntN(3) == 0, time.Duration(d.IntN(8000)) * time.Millisecond}
			most := s.workers - d.IntN(2)
			job := longJob{lanes: 3, steps: 40, lane: 2 * time.Second, settings: []string{
				"checkpoint.every=2", fmt.Sprint("workers.min=", 1+d.IntN(most)), fmt.Sprint("workers.max=", most)}}
			t.Logf("%+v %v", s, job.settings)
			job.run(t, site{workers: s.workers}, func(r *trial) {
				s.killUntilFailure(r)
				if _, err := r.client.Resume(r.t.Context(), r.id); err != nil {
					r.t.Fatal(err)
				}
				for step := s.fatal + 3; step < int64(job.steps); step += 3 {
					r.reaches(step, 5*time.Minute)
					s.kill(r, r.members())
					time.Sleep(s.down)
					r.restartAll()
				}
				if r.succeeds(5 * time.Minute); len(r.job.GetWarnings()) > 0 {
					r.t.Errorf("warnings: %q", r.job.GetWarnings())
				}
			})
		})
	}
}

func (s crashSchedule) kill(r *trial, members []string) {
	if !s.all && len(members) > 0 {
		members = []string{members[s.IntN(len(members))]}
	}
	for _, id := range members {
		r.kill(fault{who: id})
	}
}

// killUntilFailure kills members of each generation from the fatal step on, before they finish a step.
func (s crashSchedule) killUntilFailure(r *trial) {
	r.reaches(s.fatal, time.Minute)
	var warned bool
	var killed uint64 // the last generation
	var restart time.Time
	for deaths := 0; r.job.GetState() != pb.JobState_JOB_STATE_FAILED; time.Sleep(r.poll) {
		var err error
		if r.job, err = r.client.Job(r.t.Context(), r.id); err != nil || deaths > 30 || time.Since(r.began) > 20*time.Minute {
			r.t.Fatalf("after %d deaths: %s, %v", deaths, r.job.GetReason(), err)
		}
		warned = warned || slices.ContainsFunc(r.job.GetWarnings(), func(w string) bool { return strings.Contains(w, "workers died") })
		if time.Now().After(restart) {
			r.restartAll()
		}
		if r.job.GetState() == pb.JobState_JOB_STATE_RUNNING && r.job.GetGeneration() > killed {
			s.kill(r, r.members())
			deaths, killed, restart = deaths+1, r.job.GetGeneration(), time.Now().Add(s.down)
		}
	}
	if r.restartAll(); !warned || !strings.Contains(r.job.GetError(), "out of memory") {
		r.t.Errorf("warned: %t; error: %s", warned, r.job.GetError())
	}
}
