// Package speed measures how fast a tensor engine multiplies matrices in float32, with frozen int8 weights, and in
// mixed precision. The cost model uses the results, which each worker measures once at startup.
//
// A speed is the number of operations per second of one thread while all threads are computing. A speedup is a speed
// relative to float32.
package speed

import (
	"runtime"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// size is the input width K and the output width N of the matrix products that are timed.
const size = cost.ProbeWidth

// Measure benchmarks an engine and returns its speeds, together with the number of threads that actually run. It takes
// about 60 ms, and longer on Windows. The speeds are 0 if the clock stands still, as under testing/synctest.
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
	// Size the products to take 3 ms in float32, so that slow kernels do not delay the worker's start. Their layout is
	// the same as in a forward pass.
	rows := int(min(max(w.Speed*0.003/(2*size*size), 4), size))
	many := tensor.Gemm{M: threads * rows, N: size, K: size, TransB: true}
	speeds := watch.fastest(60*time.Millisecond, few,
		product{rows, func() { eng.GemmInt8(c, a, frozen, many) }},
		product{rows, func() { eng.GemmInt8Mixed(c, a, frozen, many) }},
		product{rows, func() { eng.GemmMixed(c, a, b, many) }})
	w.Speed = max(w.Speed, speeds[0])
	w.Int8Speedup, w.Int8MixedSpeedup, w.MixedSpeedup = speeds[1]/w.Speed, speeds[2]/w.Speed, speeds[3]/w.Speed
	return w
}

// product is a matrix multiplication to be timed, with the number of rows that each thread computes.
type product struct {
	rows     int
	multiply func()
}

// stopwatch times a matrix product. It runs the product at least minRuns and at most maxRuns times, and stops after a
// run during which the clock ticked.
type stopwatch struct {
	now              func() time.Time
	minRuns, maxRuns int
}

// fine returns a stopwatch that runs a matrix product only once. It is for a clock whose resolution is high enough to
// time a single run.
func fine(now func() time.Time) stopwatch { return stopwatch{now, 1, 1} }

// coarse returns a stopwatch that repeats a matrix product, for a clock that ticks only every 0.5 to 16 ms. It
// underestimates times by at most one eighth.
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

// fastest returns the speed of each product, in operations per second of one thread. It takes the fastest of several
// runs, so that other programs hardly affect the result. The products are run in turns, so that a busy period slows all
// of them alike.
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
