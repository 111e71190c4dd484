package offload

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/child"
)

// A coordinator prepares datasets in a child process, which has no connections. Its tasks take this way:
//
//	Queue -> ParentPool --pipe--> WithWorkers -> Workers --gRPC--> Host.Serve --pipe--> Runner
//	  the leader's child            the leader                     a worker             its child

// Workers is a Pool in the parent process.
type Workers interface {
	Size() int
	// Run runs a task. Equal setups have equal numbers.
	Run(ctx context.Context, setupNumber int, setup, input []byte) ([]byte, error)
}

// question is what a ParentPool asks. Without Input or Setup it asks for the size.
type question struct {
	// Setup without Input registers a setup; the answer is its number.
	Setup       []byte
	SetupNumber int
	Input       []byte
}

// WithWorkers returns a context whose child processes reach w through ParentPool.
func WithWorkers(ctx context.Context, w Workers) context.Context {
	var mu sync.Mutex // guards setups
	var setups [][]byte
	return child.WithAnswerer(ctx, func(ctx context.Context, packed []byte) ([]byte, error) {
		var q question
		if err := unpack(packed, &q); err != nil {
			return nil, err
		}
		mu.Lock()
		if q.Setup != nil {
			setups = append(setups, q.Setup)
		}
		known := setups
		mu.Unlock()
		switch {
		case q.Setup != nil:
			return pack(len(known) - 1)
		case q.Input == nil:
			return pack(w.Size())
		case q.SetupNumber < 0 || q.SetupNumber >= len(known):
			return nil, errors.New("unknown setup")
		}
		return w.Run(ctx, q.SetupNumber, known[q.SetupNumber], q.Input)
	})
}

// parentPool is the Pool of a child process.
type parentPool struct {
	ctx context.Context

	mu     sync.Mutex // guards setups, which the parent has under the same numbers
	setups [][]byte
}

// ParentPool returns the workers that the caller of a child.Task has given to WithWorkers. Without any its size is 0.
func ParentPool(ctx context.Context) Pool { return &parentPool{ctx: ctx} }

func ask(ctx context.Context, q question) ([]byte, error) {
	packed, err := pack(q)
	if err != nil {
		return nil, err
	}
	return child.Ask(ctx, packed)
}

func (p *parentPool) Size() (size int) {
	if answer, err := ask(p.ctx, question{}); err != nil || unpack(answer, &size) != nil {
		return 0
	}
	return size
}

func (p *parentPool) Run(ctx context.Context, t Task) ([]byte, error) {
	number, err := p.register(t.Setup)
	if err != nil {
		return nil, err
	}
	return ask(ctx, question{SetupNumber: number, Input: t.Input})
}

// register sends a setup to the parent unless that has it, and returns its number.
func (p *parentPool) register(setup []byte) (number int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.setups, func(s []byte) bool { return bytes.Equal(s, setup) }); i >= 0 {
		return i, nil
	}
	answer, err := ask(p.ctx, question{Setup: setup})
	if err != nil {
		return 0, err
	}
	p.setups = append(p.setups, setup)
	err = unpack(answer, &number)
	return number, err
}
