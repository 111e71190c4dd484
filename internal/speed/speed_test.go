package speed

import (
	"math"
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
