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

// Machine describes a machine while nothing else runs on it.
type Machine struct {
	// Speed is the operations per second of one thread alone.
	Speed   float64
	Threads int
	// Cores is how many times as fast all threads are together: fewer than Threads if they share cores.
	Cores float64
	// Memory is in bytes; 0 if it is unknown.
	Memory int64
	// The speedups are as in cost.Worker.
	Int8Speedup, Int8MixedSpeedup, MixedSpeedup float64
}

// ThisMachine measures this machine, in about 0.1 s, and longer on Windows.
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
	if m.Speed == 0 { // the clock stands still
		m.Speed = cost.TypicalSpeed
	}
	m.Cores = float64(m.Threads) * efficiency(engines, m.Speed)
	return m, nil
}

// efficiency returns the speed of a thread while all engines compute, over its speed alone. It compares
// CPU times, which hyper-threading lengthens, and waiting for a core does not.
func efficiency(engines []*tensor.Engine, speed float64) float64 {
	const n, seconds, rounds = 128, 0.008, 3
	if len(engines) == 1 || runtime.GOOS == "windows" { // which has no CPU time here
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
	alone, together := time.Hour, time.Hour
	for range rounds {
		alone, together = min(alone, cpuTime(engines[:1])), min(together, cpuTime(engines))
	}
	if alone <= 0 || together <= alone {
		return 1
	}
	return max(alone.Seconds()/together.Seconds(), 0.5)
}

// Worker returns one of a number of workers that share the machine.
func (m Machine) Worker(workers int) cost.Worker {
	cores := m.Cores / float64(workers)
	if m.Threads >= workers { // threads that are left over stay idle
		cores = min(cores, float64(m.Threads/workers))
	}
	threads := math.Ceil(cores)
	return cost.Worker{Speed: m.Speed * cores / threads, Threads: int(threads),
		Int8Speedup: m.Int8Speedup, Int8MixedSpeedup: m.Int8MixedSpeedup, MixedSpeedup: m.MixedSpeedup}
}
