package worker

import (
	"cmp"
	"fmt"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/perf/speed"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// startEngine starts the tensor engine and measures its speed. By default, the engine gets one thread per physical
// core, and data decoding gets one per logical CPU.
//
// It then updates w.config with the instruction set in use and with the number of threads that actually run, because
// only running threads need memory.
func (w *worker) startEngine(cores, cpus int) (err error) {
	c := &w.config
	if w.engine, err = tensor.New(tensor.Config{ISA: c.ISA, Threads: cmp.Or(c.Threads, cores)}); err != nil {
		return fmt.Errorf("cannot start the tensor engine: %w", err)
	}
	if choice := w.engine.AMX(); choice != "" {
		c.Log.Info("the CPU has AMX", zap.String("amx", choice))
	}
	w.dataThreads = cmp.Or(machine.Running(c.Threads), cpus)
	w.memory.engine, c.ISA, c.Threads = w.engine, w.engine.ISA(), machine.Running(w.engine.Threads())
	w.speed.Speed = c.Faults.Speed
	if w.speed.Speed == 0 {
		w.speed = speed.Measure(w.engine)
		w.throttled = 1 - machine.QuotaFraction(c.Threads)
		// Reduce the measured speed by the fraction of time that the CPU quota stops the threads. The speed benchmark
		// is too short for the quota to affect it.
		w.speed.Speed *= 1 - w.throttled
	}
	return nil
}
