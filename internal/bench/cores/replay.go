package cores

import "slices"

// model is a simulated machine. Its zero value moves data and wakes threads in no time.
type model struct {
	line      float64 // seconds to move a cache line between two cores
	wake      float64 // seconds until a sleeping thread runs
	futex     float64 // seconds that waking it costs the caller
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
	m := model{line: 160e-9, wake: 20e-6, futex: 3e-6, bandwidth: 5e9}
	if cores <= chipletCores {
		m.line = 23e-9
	} else if cores <= socketCores {
		m.line = 107e-9
	}
	return m
}

// replay returns the seconds that each operation of a trace takes on the machine, without its serial code.
func (m model) replay(t *Trace) []float64 {
	seconds, p, now := make([]float64, len(t.Ops)), newPool(m, t.Threads), 0.0
	for i := range t.Ops {
		op := &t.Ops[i]
		if now += op.serial(); len(op.Parts) < 2 {
			continue
		}
		end := p.run(now, op.Parts)
		if slow := now + m.transfer(op, t.Threads); slow > end {
			p.delay(now, slow-end)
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

// pool simulates the thread pool of the tensor engine.
type pool struct {
	model
	idle []float64 // since when each thread polls
}

const patience = 100e-6

func newPool(m model, threads int) *pool { return &pool{m, make([]float64, threads)} }

// delay makes the threads that have worked since a time finish later.
func (p *pool) delay(since, by float64) {
	for i, at := range p.idle {
		if at >= since {
			p.idle[i] += by
		}
	}
}

// run returns when a job that begins now ends.
func (p *pool) run(now float64, parts []float64) float64 {
	free, clock, woken := make([]float64, min(len(parts), len(p.idle))), now, now
	for i := 1; i < len(free); i++ {
		if clock += p.line; p.wake > 0 && clock-p.idle[i] > patience {
			if woken <= clock {
				clock += p.futex
			}
			woken = max(woken, clock) + p.wake
			free[i] = woken
		} else {
			free[i] = max(clock+p.line, p.idle[i])
		}
	}
	free[0] = clock
	counter, end := now, now
	for _, part := range parts {
		i := slices.Index(free, slices.Min(free))
		counter = max(free[i], counter) + p.line
		free[i] = counter + part
		end = max(end, free[i])
	}
	copy(p.idle, free)
	slices.Sort(free)
	counter = now
	for _, at := range free {
		if at <= end {
			counter = max(at, counter) + p.line
		}
	}
	return max(end, counter) + p.line
}
