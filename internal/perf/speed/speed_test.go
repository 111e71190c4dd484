package speed

import (
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

func TestTheFastestRunCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		got := fine(time.Now).fastest(30*time.Millisecond, product{10, func() {
			runs++
			time.Sleep(time.Duration(1+runs%3) * time.Millisecond)
		}})[0]
		if want := 2 * 10 * size * size / 1e-3; math.Abs(got/want-1) > 1e-9 {
			t.Errorf("speed %g, want %g", got, want)
		}
	})
}

func TestABusySpellKeepsTheRatio(t *testing.T) {
	for _, busy := range [][2]time.Duration{{0, 40}, {20, 100}, {10, 50}} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			takes := func(d time.Duration) product {
				return product{10, func() {
					if now := time.Since(start) / time.Millisecond; busy[0] <= now && now < busy[1] {
						time.Sleep(d)
					}
					time.Sleep(d)
				}}
			}
			got := fine(time.Now).fastest(60*time.Millisecond, takes(2*time.Millisecond), takes(time.Millisecond))
			if ratio := got[1] / got[0]; math.Abs(ratio-2) > 1e-9 {
				t.Errorf("busy from %d to %d ms: the ratio is %g, want 2", busy[0], busy[1], ratio)
			}
		})
	}
}

// Windows has such clocks. One tick must not count as the time of one product.
func TestACoarseClockTimesShortProducts(t *testing.T) {
	for _, tick := range []time.Duration{500 * time.Microsecond, time.Millisecond, 15625 * time.Microsecond} {
		for _, takes := range []time.Duration{50 * time.Microsecond, 700 * time.Microsecond, 3 * time.Millisecond, 10 * time.Millisecond, 40 * time.Millisecond} {
			now := time.Time{}.Add(tick - time.Microsecond)
			watch := coarse(func() time.Time { return now.Truncate(tick) })

			got := watch.fastest(0, product{1, func() { now = now.Add(takes) }})[0]

			if ratio := got / (2 * size * size / takes.Seconds()); math.Abs(ratio-1) > 1.0/7 {
				t.Errorf("a product of %s, ticks of %s: the speed is %.2f times the true one", takes, tick, ratio)
			}
		}
	}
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
	if w := Measure(eng); min(w.Speed, w.Int8Speedup, w.Int8MixedSpeedup, w.MixedSpeedup) <= 0 {
		t.Errorf("%+v", w)
	}
}
