package cores

import (
	"context"
	"runtime"
	"runtime/debug"
	"slices"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/trainloop"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Timing is a step on a number of threads. It is traced on one, unless it is Real.
type Timing struct {
	Trace
	Real    bool
	seconds []float64 // of the real steps
}

// Seconds returns the median time of the real steps.
func (t *Timing) Seconds() float64 {
	slices.Sort(t.seconds)
	return (t.seconds[len(t.seconds)/2] + t.seconds[(len(t.seconds)-1)/2]) / 2
}

// minTurn is the least time of a run. Short steps are repeated, since the first finds the caches cold.
const minTurn = 200 * time.Millisecond

// Time fills in the timings, from that many runs of each. It calls begin before each round of runs. The speed of
// a machine drifts, so as many timings as fit into half of the memory take turns.
func (s *Step) Time(ctx context.Context, timings []*Timing, runs int, begin func(run int)) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	together := int(min(float64(machine.Memory())/2/s.job.Memory(len(s.lanes)), float64(len(timings))))
	for some := range slices.Chunk(timings, max(together, 1)) {
		debug.FreeOSMemory() // of the previous trainers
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
	for run := range runs + 1 { // the first maps memory and finds the exponents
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

// timer takes the steps of a Timing.
type timer struct {
	*Timing
	*Recorder
	loop  *trainloop.Loop
	steps int // of an update
}

// update takes a step. If that must be repeated, only the last attempt counts.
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
