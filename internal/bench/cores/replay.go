package cores

import "github.com/lockstep-ml/lockstep/internal/base/forkjoin"

// model is a simulated machine. The zero value is an ideal machine, on which moving data and waking threads take no
// time.
type model struct {
	forkjoin.Latencies
	bandwidth float64 // bandwidth is the memory bandwidth per core in bytes per second. 0 means unlimited.
}

const (
	// In the simulated server, chipletCores cores share a cache that holds chipletBytes of operands. A socket has
	// socketCores cores.
	chipletCores, socketCores = 8, 64
	chipletBytes              = 16e6
)

// server returns the model of a server with the given number of cores. The cache line latencies were measured on an AMD
// EPYC 7R13 by github.com/nviennot/core-to-core-latency. The other values are assumptions.
func server(cores int) model {
	m := model{forkjoin.Latencies{Line: 160e-9, Wake: 20e-6, Futex: 3e-6}, 5e9}
	if cores <= chipletCores {
		m.Line = 23e-9
	} else if cores <= socketCores {
		m.Line = 107e-9
	}
	return m
}

// replay returns the simulated time of each operation in a trace, in seconds. Single-threaded code is not included.
func (m model) replay(t *Trace) []float64 {
	seconds, p, now := make([]float64, len(t.Ops)), forkjoin.NewSimulation(t.Threads, m.Latencies), 0.0
	for i := range t.Ops {
		op := &t.Ops[i]
		now += op.serial()
		if len(op.Parts) < 2 {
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

// transfer returns the minimum time that the threads need to load an operation's operands from memory, in seconds.
func (m model) transfer(op *Op, threads int) float64 {
	bytes := float64(op.Unique)
	if threads > chipletCores {
		bytes = max(bytes, float64(op.Read)/2) // Assume that half of the reads hit a shared cache.
	} else if bytes < chipletBytes {
		return 0
	}
	if m.bandwidth == 0 {
		return 0
	}
	return bytes / (m.bandwidth * float64(threads))
}
