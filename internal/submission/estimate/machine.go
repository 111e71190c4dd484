package estimate

import (
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/perf/speed"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// Machine describes the performance of an otherwise idle machine.
type Machine struct {
	// Speed is the throughput of a single thread while the other threads are idle, in operations per second.
	Speed   float64
	Threads int
	// Cores is the speedup of all threads together over a single thread. It is less than Threads if threads share
	// physical cores.
	Cores float64
	// Memory is the machine's memory in bytes, or 0 if it is unknown.
	Memory int64
	// These are the speedups of the lower-precision matrix products over float32. See cost.Worker.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// ThisMachine benchmarks this machine. That takes about 0.1 s, and longer on Windows.
func ThisMachine() (Machine, error) {
	m := Machine{Threads: machine.Threads(), Memory: machine.Memory()}
	engines := make([]*tensor.Engine, m.Threads)
	for i := range engines {
		var err error
		if engines[i], err = tensor.New(tensor.Config{Threads: 1}); err != nil {
			return m, err
		}
		defer engines[i].Close()
	}
	w := speed.Measure(engines[0])
	m.Speed, m.Int8Speedup, m.Int8MixedSpeedup, m.MixedSpeedup = w.Speed, w.Int8Speedup, w.Int8MixedSpeedup, w.MixedSpeedup
	if m.Speed == 0 { // The clock did not advance during the measurement, so assume a typical speed.
		m.Speed = cost.TypicalSpeed
	}
	m.Cores = float64(m.Threads) * efficiency(engines, m.Speed)
	return m, nil
}

// efficiency returns the speed of one thread while all threads are busy, as a fraction of its speed when it runs alone.
// It compares CPU times instead of wall-clock times, so the result reflects hyper-threading but not competition from
// other programs.
func efficiency(engines []*tensor.Engine, speed float64) float64 {
	const n, seconds, rounds = 128, 0.008, 3
	if len(engines) == 1 || runtime.GOOS == "windows" { // CPU time is not available on Windows.
		return 1
	}
	products, matrices := int(seconds*speed/(2*n*n*n))+1, make([]float32, len(engines)*2*n*n)
	cpuTime := func(engines []*tensor.Engine) time.Duration {
		var running sync.WaitGroup
		begin := machine.CPUTime()
		for i, eng := range engines {
			running.Go(func() {
				a, c := matrices[2*i*n*n:][:n*n], matrices[(2*i+1)*n*n:][:n*n]
				for range products {
					eng.Gemm(c, a, a, tensor.Gemm{M: n, N: n, K: n})
				}
			})
		}
		running.Wait()
		return (machine.CPUTime() - begin) / time.Duration(len(engines))
	}
	// Take the fastest of several rounds, which is the one least disturbed by noise.
	alone, together := time.Hour, time.Hour
	for range rounds {
		alone, together = min(alone, cpuTime(engines[:1])), min(together, cpuTime(engines))
	}
	if alone <= 0 || together <= alone {
		return 1
	}
	return max(alone.Seconds()/together.Seconds(), 0.5)
}

// Worker returns the performance of one worker when the given number of workers share the machine equally.
func (m Machine) Worker(workers int) cost.Worker {
	cores := m.Cores / float64(workers)
	if m.Threads >= workers { // Each worker gets a whole number of threads, and the remaining threads stay idle.
		cores = min(cores, float64(m.Threads/workers))
	}
	threads := math.Ceil(cores)
	return cost.Worker{Speed: m.Speed * cores / threads, Threads: int(threads),
		Int8Speedup: m.Int8Speedup, Int8MixedSpeedup: m.Int8MixedSpeedup, MixedSpeedup: m.MixedSpeedup}
}
