package tensor

import "sync/atomic"

// gate lets one goroutine through after another has opened it, once or several times. A goroutine
// that finds it closed polls for a while before it sleeps, because waking up takes longer than most
// jobs, and the next job usually comes soon.
type gate struct {
	state atomic.Int32
	wake  chan struct{}
}

const (
	gateClosed int32 = iota
	gateOpen
	gateAsleep // closed, and someone sleeps before it
)

// patience is the number of times that a goroutine calls idle before it sleeps at a gate, and
// looks the number of times that it checks the gate in between. Together they take about
// 100 microseconds.
const (
	patience = 20
	looks    = 10000
)

func newGate() gate { return gate{wake: make(chan struct{}, 1)} }

func (g *gate) open() {
	if g.state.Swap(gateOpen) == gateAsleep {
		g.wake <- struct{}{}
	}
}

// pass waits until the gate is open, and closes it. While it polls, it calls idle.
func (g *gate) pass(idle func()) {
	for range patience {
		for range looks {
			if g.state.Load() == gateOpen {
				g.state.Store(gateClosed)
				return
			}
		}
		idle()
	}
	if g.state.CompareAndSwap(gateClosed, gateAsleep) {
		<-g.wake
	}
	g.state.Store(gateClosed)
}
