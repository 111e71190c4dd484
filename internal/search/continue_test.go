package search

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/downsample"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A study has the same trials on any number of workers, also if it continues from its records again and again.
func TestSameTrialsOnAnyWorkers(t *testing.T) {
	lost := errors.New("the leader is lost")
	for _, method := range []string{"bayes", "random"} {
		var want []string
		for _, workers := range []int{1, 3, 16} {
			var recorded []Trial
			for err := lost; err != nil; {
				s, writes := study(t, parse(t, 1, method, 10), 0, true), 0
				s.Workers = func() int { return workers }
				var from Report
				for _, trial := range recorded {
					from.Add(trial)
				}
				s.Record = func(trial Trial) error {
					if writes++; workers > 1 && writes > 5 {
						return lost
					}
					if trial.Number+1 == len(recorded) {
						recorded = append(recorded, trial)
					}
					recorded[trial.Number+1] = trial
					return nil
				}
				if _, err = s.Continue(t.Context(), from); err != nil && !errors.Is(err, lost) {
					t.Fatal(err)
				}
			}
			var got []string
			for _, trial := range recorded {
				got = append(got, fmt.Sprint(trial.Done, trial.Settings, trial.Stopped, trial.Results, trial.Result))
			}
			if want == nil {
				want = got
			}
			if diff := cmp.Diff(want, got); diff != "" || len(got) != 11 {
				t.Errorf("%s on %d workers, %d trials:\n%s", method, workers, len(got), diff)
			}
		}
	}
}

// In random search a slow trial does not keep the other workers idle.
func TestSlowTrialBlocksNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := study(t, parse(t, 1, "random", 7), 0, false)
		s.Workers = func() int { return 2 }
		s.Run = func(_ context.Context, trial Trial, _ func(float64)) (Outcome, error) {
			if time.Sleep(time.Minute); trial.Number == 0 {
				time.Sleep(5 * time.Minute)
			}
			return Outcome{}, nil
		}
		began := time.Now()
		if do(t, s); time.Since(began) != 7*time.Minute {
			t.Errorf("took %s, want a minute for the baseline and six for each worker", time.Since(began))
		}
	})
}

// The last trials of a search may use the workers that earlier ones leave.
func TestLastTrialsUseAllWorkers(t *testing.T) {
	s := Study{Search: &Search{Method: "random", Trials: 6}, Workers: func() int { return 4 }}
	var got []int
	for n := range 6 {
		got = append(got, s.WorkersFor(Trial{Number: n}, 4))
	}
	if want := []int{1, 1, 1, 2, 2, 4}; !slices.Equal(got, want) {
		t.Errorf("workers %v, want %v", got, want)
	}
}

// Without Parallel a stored study continues with its own.
func TestStoredParallel(t *testing.T) {
	s, trained := scripted(t, twoValues, nil)
	s.Parallel = 3
	do(t, s)
	s.Parallel, *trained = 0, nil
	if do(t, s); len(*trained) != 0 || s.parallel() != 3 {
		t.Errorf("trained %q again, with parallel %d", *trained, s.parallel())
	}
	s.Parallel = 2
	if _, err := s.Do(t.Context()); !errors.Is(err, ErrOther) {
		t.Errorf("with another parallel: %v", err)
	}
}

// The results of a very long job do not depend on when its history was seen.
func TestFollowLongJob(t *testing.T) {
	const epochs = 2*downsample.MaxEpochs + 10
	follow := func(every int) (results []float64) {
		see := Objective{Metric: "loss", Split: "training"}.Follow(func(v float64) { results = append(results, v) })
		var history []*pb.EpochResult
		for e := range epochs {
			if history = append(history, &pb.EpochResult{Epoch: int32(e), TrainLoss: float64(e)}); (e+1)%every == 0 {
				see(&pb.Job{Epochs: epochs, History: downsample.Epochs(history, func(e *pb.EpochResult) (int, bool) { return int(e.Epoch), false })})
			}
		}
		return results
	}
	often, once := follow(10), follow(epochs)
	if len(once) != epochs || once[7] != 7 || !slices.Equal(often[3:], once[3:]) {
		t.Errorf("%d results that begin with %v, and %d with %v", len(often), often[:8], len(once), once[:8])
	}
}

// Whether a search sees an epoch before or after the job has calibrated its model depends on timing.
func TestEpochsCountUncalibrated(t *testing.T) {
	j := &pb.Job{Epochs: 1, History: []*pb.EpochResult{{ValidationLoss: new(1.0), Uncalibrated: &pb.EpochResult{ValidationLoss: new(2.0)}}}}
	o, epoch := Objective{Metric: "loss", Split: "validation"}, 0.0
	if o.Follow(func(v float64) { epoch = v })(j); epoch != 2 || o.Outcome(j).Result != 1 {
		t.Errorf("the epoch has the result %v, and the trial %v", epoch, o.Outcome(j).Result)
	}
}
