// Package speed measures how fast an engine multiplies matrices, for the cost model: in float32, with frozen
// int8 weights, and in mixed precision. A speed is the operations per second of one thread while all threads
// compute, and a speedup is a speed over that of float32. Workers measure once, when they start.
package speed

import (
	"runtime"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// size is N and K of the timed products.
const size = cost.ProbeWidth

// Measure returns the worker that computes with eng, with those of its threads that run. It takes about 60 ms, and longer on Windows.
// The speeds are 0 if the clock stands still, as under testing/synctest.
func Measure(eng *tensor.Engine) cost.Worker {
	watch := fine(time.Now)
	if runtime.GOOS == "windows" {
		watch = coarse(time.Now)
	}

	threads := machine.Running(eng.Threads())
	a, b, c := make([]float32, threads*size*size), make([]float32, size*size), make([]float32, threads*size*size)
	for _, x := range [][]float32{a, b} {
		for i := range x {
			x[i] = float32(i%7 - 3)
		}
	}
	frozen := tensor.NewInt8Matrix(size, size)
	eng.QuantizeInt8(frozen, b, 0, size)
	few := product{size / 4, func() { eng.Gemm(c, a, b, tensor.Gemm{M: threads * size / 4, N: size, K: size}) }}
	w := cost.Worker{Threads: threads, Speed: watch.fastest(0, few)[0]}
	if w.Speed == 0 {
		return w
	}
	rows := int(min(max(w.Speed*0.003/(2*size*size), 4), size))            // 3 ms in float32, so that slow kernels do not delay a worker
	many := tensor.Gemm{M: threads * rows, N: size, K: size, TransB: true} // as in a forward pass
	speeds := watch.fastest(60*time.Millisecond, few,
		product{rows, func() { eng.GemmInt8(c, a, frozen, many) }},
		product{rows, func() { eng.GemmInt8Mixed(c, a, frozen, many) }},
		product{rows, func() { eng.GemmMixed(c, a, b, many) }})
	w.Speed = max(w.Speed, speeds[0])
	w.Int8Speedup, w.Int8MixedSpeedup, w.MixedSpeedup = speeds[1]/w.Speed, speeds[2]/w.Speed, speeds[3]/w.Speed
	return w
}

// product multiplies some rows on each thread.
type product struct {
	rows     int
	multiply func()
}

// stopwatch times a product by running it minRuns to maxRuns times, until the clock moves during a run.
type stopwatch struct {
	now              func() time.Time
	minRuns, maxRuns int
}

// fine returns a stopwatch for a clock that can time a single run.
func fine(now func() time.Time) stopwatch { return stopwatch{now, 1, 1} }

// coarse returns a stopwatch for a clock that ticks every 0.5 to 16 ms. Its times are at most one run in eight too short.
func coarse(now func() time.Time) stopwatch { return stopwatch{now, 8, 1000} }

// seconds returns the time of one run, or 0 if the clock stands still.
func (s stopwatch) seconds(p product) float64 {
	begin := s.now()
	for runs, before := 1, begin; runs <= s.maxRuns; runs++ {
		p.multiply()
		after := s.now()
		if runs >= s.minRuns && after.After(before) {
			return after.Sub(begin).Seconds() / float64(runs)
		}
		before = after
	}
	return 0
}

// fastest returns the operations per second of a thread in each product. The fastest of several runs counts, so
// other programs disturb it little. The products take turns, so a busy spell slows all of them or none.
func (s stopwatch) fastest(budget time.Duration, products ...product) []float64 {
	const minRounds, maxRounds = 3, 100
	speeds := make([]float64, len(products))
	for round, start := 0, s.now(); round < maxRounds && (round < minRounds || s.now().Sub(start) < budget); round++ {
		for i, p := range products {
			seconds := s.seconds(p)
			if seconds == 0 {
				return speeds
			}
			speeds[i] = max(speeds[i], float64(2*p.rows*size*size)/seconds)
		}
	}
	return speeds
}
