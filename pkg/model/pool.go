package model

import (
	"fmt"
	"sync"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pool lets concurrent callers run the network on one shared copy of the parameters, by lending each an executor. A
// lone caller computes with all threads. Each additional concurrent caller gets one thread. Once there are as many
// callers as threads, further callers wait.
type pool struct {
	params *nn.Parameters
	plan   *nn.Plan
	wide   *runner       // wide is the compute engine and executor that use all threads. The others use one thread each.
	slots  chan struct{} // slots is a semaphore that limits the number of concurrent callers.

	decoders decoders

	mu   sync.Mutex // mu guards the fields below.
	busy int
	idle []*runner // idle holds the single-threaded runners that are not in use.
}

// runner pairs a compute engine with an executor that runs the network on it.
type runner struct {
	mu          sync.Mutex // mu guards the fields below.
	engine      *tensor.Engine
	exec        *nn.Executor // nil until first needed
	rows, lanes int          // rows and lanes are the numbers of records and micro-batches for which exec was allocated.
}

func newPool(config tensor.Config) (*pool, error) {
	engine, err := tensor.New(config)
	if err != nil {
		return nil, err
	}
	return &pool{wide: &runner{engine: engine}, slots: make(chan struct{}, engine.Threads())}, nil
}

// run calls f with an executor that is large enough for the given number of records (rows) and of micro-batches
// (lanes).
func (p *pool) run(rows, lanes int, f func(*nn.Executor) error) error {
	return p.lend(func(r *runner) error {
		if rows > r.rows || lanes > r.lanes {
			rows, lanes = max(rows, r.rows), max(lanes, r.lanes)
			// Check the memory again, because opening the model only checked that one record or one token fits.
			if need, free := p.plan.PredictMemory(rows), freeMemory(); need > free {
				return fmt.Errorf("a batch of %d records needs %.4g GB of memory, but %.4g GB are free; use a larger machine", rows, need/1e9, free/1e9)
			}
			exec, err := nn.NewExecutor(r.engine, p.params, rows, lanes)
			if err != nil {
				return err
			}
			r.exec, r.rows, r.lanes = exec, rows, lanes
		}
		return f(r.exec)
	})
}

// lend calls f with a compute engine and its executor, which no other caller uses until f returns.
func (p *pool) lend(f func(*runner) error) error {
	p.slots <- struct{}{}
	defer func() { <-p.slots }()
	r, err := p.acquire()
	if err != nil {
		return err
	}
	defer p.release(r)
	r.mu.Lock()
	defer r.mu.Unlock()
	return f(r)
}

func (p *pool) acquire() (*runner, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.wide
	switch last := len(p.idle) - 1; {
	case p.busy == 0:
	case last >= 0:
		r, p.idle = p.idle[last], p.idle[:last]
	default:
		engine, err := tensor.New(tensor.Config{ISA: p.wide.engine.ISA(), Threads: 1})
		if err != nil {
			return nil, err
		}
		r = &runner{engine: engine}
	}
	p.busy++
	return r, nil
}

func (p *pool) release(r *runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy--
	if r != p.wide {
		p.idle = append(p.idle, r)
	}
}

// lock reserves the multi-threaded engine, for callers that run their own executor or trainer on it. It returns a
// function that releases the engine.
func (p *pool) lock() (unlock func()) {
	p.wide.mu.Lock()
	return p.wide.mu.Unlock
}

func (p *pool) close() {
	for _, r := range append(p.idle, p.wide) {
		r.engine.Close()
	}
}
