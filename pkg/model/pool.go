package model

import (
	"fmt"
	"sync"

	"github.com/lockstep-ml/lockstep/pkg/nn"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

// pool lends executors that share one store of parameters. A caller that is alone computes with
// all threads. Concurrent callers get one thread each, and wait once there are as many as threads.
type pool struct {
	params *nn.Parameters
	plan   *nn.Plan
	wide   *runner       // has all threads
	slots  chan struct{} // holds an element for each caller

	decoders decoders

	mu   sync.Mutex // guards what follows
	busy int
	idle []*runner // with one thread
}

// runner is an executor with its engine.
type runner struct {
	mu          sync.Mutex // guards what follows
	engine      *tensor.Engine
	exec        *nn.Executor // nil until first needed
	rows, lanes int          // what exec has room for
}

func newPool(config tensor.Config) (*pool, error) {
	engine, err := tensor.New(config)
	if err != nil {
		return nil, err
	}
	return &pool{wide: &runner{engine: engine}, slots: make(chan struct{}, engine.Threads())}, nil
}

// run calls f with an executor for at least the given numbers of records and lanes.
func (p *pool) run(rows, lanes int, f func(*nn.Executor) error) error {
	return p.lend(func(r *runner) error {
		if rows > r.rows || lanes > r.lanes {
			rows, lanes = max(rows, r.rows), max(lanes, r.lanes)
			if need, free := p.plan.PredictMemory(rows), freeMemory(); need > free { // loading has checked only one record, or one token
				return fmt.Errorf("a batch of %d needs %.4g GB of memory, but %.4g GB are free; use a larger machine", rows, need/1e9, free/1e9)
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

// lend calls f with a runner that nobody else uses meanwhile.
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
	if p.busy--; r != p.wide {
		p.idle = append(p.idle, r)
	}
}

// lock reserves the engine with all threads, for callers that keep an executor or a trainer of
// their own on it. It returns the function that ends the reservation.
func (p *pool) lock() (unlock func()) {
	p.wide.mu.Lock()
	return p.wide.mu.Unlock
}

func (p *pool) close() {
	for _, r := range append(p.idle, p.wide) {
		r.engine.Close()
	}
}
