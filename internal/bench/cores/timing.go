package cores

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/trainer/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Timing holds the measurements of a step for one number of threads. If Real is set, the step runs on that many
// threads. Otherwise it is traced on a single thread, for simulation.
type Timing struct {
	Trace
	Real    bool
	seconds []float64 // seconds holds the wall time of each run, if Real is set.
}

// Seconds returns the median wall time of the runs. It is valid only if Real is set.
func (t *Timing) Seconds() float64 {
	slices.Sort(t.seconds)
	return (t.seconds[len(t.seconds)/2] + t.seconds[(len(t.seconds)-1)/2]) / 2
}

// minTurn is the minimum duration of a run. Short steps are repeated within a run, because the first one starts with
// cold caches.
const minTurn = 200 * time.Millisecond

// Time fills in each of the timings by running the step the given number of times. It calls begin before each round of
// runs.
//
// A machine's speed drifts over time, so the runs of different timings alternate. Each timing needs its own trainer, so
// Time alternates among as many as fit into half of the memory.
func (s *Step) Time(ctx context.Context, timings []*Timing, runs int, begin func(run int)) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	together := int(min(float64(machine.Memory())/2/s.job.Memory(len(s.lanes)), float64(len(timings))))
	for some := range slices.Chunk(timings, max(together, 1)) {
		debug.FreeOSMemory() // Release the memory of the previous trainers.
		if err := s.takeTurns(ctx, some, runs, begin); err != nil {
			return err
		}
	}
	return nil
}

func (s *Step) takeTurns(ctx context.Context, timings []*Timing, runs int, begin func(run int)) error {
	timers := make([]timer, len(timings))
	for i, t := range timings {
		eng, err := tensor.New(tensor.Config{Threads: t.Threads})
		if err != nil {
			return err
		}
		defer eng.Close()
		var clock func() time.Duration
		if t.Real {
			clock = machine.ThreadTime
		}
		timers[i] = timer{Timing: t, Recorder: NewRecorder(eng, clock), steps: max(s.job.Plan.LocalSteps(), 1)}
		if timers[i].loop, err = s.newLoop(ctx, eng); err != nil {
			return err
		}
	}
	// The first run is a warm-up, which maps memory and finds the gradients' quantization scales.
	for run := range runs + 1 {
		begin(run)
		for i := range timers {
			for began, more := time.Now(), true; more; more = run > 0 && time.Since(began) < minTurn {
				if err := timers[i].update(run > 0); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// timer runs the training steps for one Timing.
type timer struct {
	*Timing
	*Recorder
	loop  *trainloop.Loop
	steps int // steps is the number of local steps per update, or 1.
}

// update runs one training step, and records its time if the argument is true. If the step has to be repeated, only the
// last attempt is recorded.
func (t *timer) update(counts bool) error {
	began := time.Now()
	t.Begin()
	switch outcome, err := t.loop.Attempt(t.steps, false); {
	case err == nil && outcome.Repeat:
		return t.update(counts)
	case err != nil || !counts:
		return err
	case t.Real:
		t.seconds = append(t.seconds, time.Since(began).Seconds())
	default:
		t.KeepFaster(t.End())
	}
	return nil
}
