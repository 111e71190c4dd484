package cores

import "github.com/lockstep-ml/lockstep/internal/base/forkjoin"

// model is a simulated machine. Its zero value moves data and wakes threads in no time.
type model struct {
	forkjoin.Latencies
	bandwidth float64 // bytes per second of each core; 0 is unlimited
}

const (
	// Up to chipletCores cores share a cache, which holds chipletBytes of operands. A socket has socketCores.
	chipletCores, socketCores = 8, 64
	chipletBytes              = 16e6
)

// server returns the model for a number of cores. The times of cache lines are those of an AMD EPYC 7R13 in
// github.com/nviennot/core-to-core-latency; the others are assumptions.
func server(cores int) model {
	m := model{forkjoin.Latencies{Line: 160e-9, Wake: 20e-6, Futex: 3e-6}, 5e9}
	if cores <= chipletCores {
		m.Line = 23e-9
	} else if cores <= socketCores {
		m.Line = 107e-9
	}
	return m
}

// replay returns the seconds that each operation of a trace takes on the machine, without its serial code.
func (m model) replay(t *Trace) []float64 {
	seconds, p, now := make([]float64, len(t.Ops)), forkjoin.NewSimulation(t.Threads, m.Latencies), 0.0
	for i := range t.Ops {
		op := &t.Ops[i]
		if now += op.serial(); len(op.Parts) < 2 {
			continue
		}
		end := p.Run(now, op.Parts)
		if slow := now + m.transfer(op, t.Threads); slow > end {
			p.Delay(slow - end)
			end = slow
		}
		seconds[i], now = end-now, end
	}
	return seconds
}

// transfer returns the least time in which the threads get the operands of an operation.
func (m model) transfer(op *Op, threads int) float64 {
	bytes := float64(op.Unique)
	if threads > chipletCores {
		bytes = max(bytes, float64(op.Read)/2) // some of what is read again is in a shared cache
	} else if bytes < chipletBytes {
		return 0
	}
	if m.bandwidth == 0 {
		return 0
	}
	return bytes / (m.bandwidth * float64(threads))
}
