package speed

import (
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func TestTheFastestRunCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		got := fastest(10, 30*time.Millisecond, func() {
			runs++
			time.Sleep(time.Duration(1+runs%3) * time.Millisecond)
		})
		if want := 2 * 10 * size * size / 1e-3; math.Abs(got/want-1) > 1e-9 {
			t.Errorf("speed %g, want %g", got, want)
		}
	})
}

func TestSpeedsAreUnknownIfTheClockStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		eng, err := tensor.New(tensor.Config{Threads: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer eng.Close()
		if got := Measure(eng); got != (cost.Worker{Threads: 1}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestOnlyRunningThreadsCount(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		eng, err := tensor.New(tensor.Config{Threads: 8})
		if err != nil {
			t.Fatal(err)
		}
		defer eng.Close()
		if got := Measure(eng).Threads; got != 1 {
			t.Errorf("%d threads on one processor", got)
		}
	})
}

func TestEveryProductIsMeasured(t *testing.T) {
	eng, err := tensor.New(tensor.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer eng.Close()
	if w := Measure(eng); min(w.Speed, w.Int8Speedup, w.Int8MixedSpeedup, w.MixedSpeedup) <= 0 && runtime.GOOS != "windows" { // whose clock is too coarse
		t.Errorf("%+v", w)
	}
}
