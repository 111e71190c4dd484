// Package speed measures how fast an engine multiplies matrices, for the cost model: in float32, with frozen
// int8 weights, and in mixed precision. A speed is the operations per second of one thread while all threads
// compute, and a speedup is a speed over that of float32. Workers measure once, when they start.
package speed

import (
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/cost"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// size is N and K of the timed products.
const size = cost.ProbeWidth

// Measure returns the worker that computes with eng, with those of its threads that run. It takes about 60 ms.
// The speeds are 0 if the clock stands still, as under testing/synctest.
func Measure(eng *tensor.Engine) cost.Worker {
	threads := machine.Running(eng.Threads())
	a, b, c := make([]float32, threads*size*size), make([]float32, size*size), make([]float32, threads*size*size)
	for _, x := range [][]float32{a, b} {
		for i := range x {
			x[i] = float32(i%7 - 3)
		}
	}
	frozen := tensor.NewInt8Matrix(size, size)
	eng.QuantizeInt8(frozen, b, 0, size)
	few := tensor.Gemm{M: threads * size / 4, N: size, K: size}
	w := cost.Worker{Threads: threads, Speed: fastest(size/4, 30*time.Millisecond, func() { eng.Gemm(c, a, b, few) })}
	if w.Speed > 0 {
		rows := int(min(max(w.Speed*0.003/(2*size*size), 4), size))            // 3 ms in float32, so that slow kernels do not delay a worker
		many := tensor.Gemm{M: threads * rows, N: size, K: size, TransB: true} // as in a forward pass
		w.Int8Speedup = fastest(rows, 10*time.Millisecond, func() { eng.GemmInt8(c, a, frozen, many) }) / w.Speed
		w.Int8MixedSpeedup = fastest(rows, 10*time.Millisecond, func() { eng.GemmInt8Mixed(c, a, frozen, many) }) / w.Speed
		w.MixedSpeedup = fastest(rows, 10*time.Millisecond, func() { eng.GemmMixed(c, a, b, many) }) / w.Speed
	}
	return w
}

// fastest returns the operations per second of a thread that multiplies some rows. The fastest of several
// runs counts, so other programs disturb it little.
func fastest(rows int, budget time.Duration, multiply func()) (speed float64) {
	const minRuns, maxRuns = 3, 100
	for run, start := 0, time.Now(); run < maxRuns && (run < minRuns || time.Since(start) < budget); run++ {
		begin := time.Now()
		multiply()
		seconds := time.Since(begin).Seconds()
		if seconds <= 0 {
			break
		}
		speed = max(speed, float64(2*rows*size*size)/seconds)
	}
	return speed
}
