package runs

import (
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The job has 100 steps, each of which takes a second.
func TestTimeLeftExcludesPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := Store{Dir: t.TempDir()}
		rec, err := s.Begin(Run{ID: "a"})
		if err != nil {
			t.Fatal(err)
		}
		defer rec.Close(nil, "")

		const running, cancelled = pb.JobState_JOB_STATE_RUNNING, pb.JobState_JOB_STATE_CANCELLED
		for _, c := range []struct {
			name       string
			after      time.Duration
			state      pb.JobState
			generation uint64
			step       int64
			want       float64
		}{
			{"the first report", 30, running, 1, 1, 0},
			{"while training", 53, running, 1, 54, 46},
			{"cancelled", 1, cancelled, 1, 54, 0},
			{"resumed", 70, running, 2, 55, 0},
			{"after the pause", 5, running, 2, 60, 40},
			{"with other workers", 70, running, 3, 60, 40},
			{"after their start", 10, running, 3, 70, 30},
		} {
			time.Sleep(c.after * time.Second)
			j := &pb.Job{State: c.state, Generation: c.generation, Epochs: 1, StepsPerEpoch: 100, Cursor: &pb.Cursor{Step: c.step}, RecordsPerSecond: 1}
			if err := rec.Update(j, nil); err != nil {
				t.Fatal(err)
			}
			run, err := s.Open("a")
			if err != nil {
				t.Fatal(err)
			}
			if got := float64(run.Summary().SecondsLeft); got != c.want {
				t.Errorf("%s: %v seconds are left, want %v", c.name, got, c.want)
			}
		}
	})
}
