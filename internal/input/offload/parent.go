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
	Forget()
}

// A question of a ParentPool is an input followed by the number of its setup, or it ends in one of these.
const (
	askSize        = -1 - iota
	askSetupNumber // follows a new setup
	askForget
)

// WithWorkers returns a context whose child processes reach w through ParentPool.
func WithWorkers(ctx context.Context, w Workers) context.Context {
	var mu sync.Mutex // guards setups
	var setups [][]byte
	return child.WithAnswerer(ctx, func(ctx context.Context, packed []byte) ([]byte, error) {
		data, number, err := cutNumber(packed)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		if number == askSetupNumber {
			setups = append(setups, data)
		}
		known := setups
		mu.Unlock()
		switch {
		case number == askSetupNumber:
			return withNumber(nil, int64(len(known)-1)), nil
		case number == askSize:
			return withNumber(nil, int64(w.Size())), nil
		case number == askForget:
			w.Forget()
			return nil, nil
		case number < 0 || number >= int64(len(known)):
			return nil, errors.New("unknown setup")
		}
		return w.Run(ctx, int(number), known[number], data)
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

func (p *parentPool) askNumber(question []byte) (int, error) {
	answer, err := child.Ask(p.ctx, question)
	if err != nil {
		return 0, err
	}
	_, n, err := cutNumber(answer)
	return int(n), err
}

func (p *parentPool) Size() int {
	size, _ := p.askNumber(withNumber(nil, askSize)) // 0 without a parent
	return size
}

func (p *parentPool) Forget() {
	_, _ = child.Ask(p.ctx, withNumber(nil, askForget)) // without a parent, nobody has results
}

func (p *parentPool) Run(ctx context.Context, t Task) ([]byte, error) {
	number, err := p.register(t.Setup)
	if err != nil {
		return nil, err
	}
	return child.Ask(ctx, withNumber(t.Input, int64(number)))
}

// register sends a setup to the parent unless that has it, and returns its number.
func (p *parentPool) register(setup []byte) (number int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.IndexFunc(p.setups, func(s []byte) bool { return bytes.Equal(s, setup) }); i >= 0 {
		return i, nil
	}
	number, err = p.askNumber(withNumber(slices.Clip(setup), askSetupNumber))
	if err != nil {
		return 0, err
	}
	p.setups = append(p.setups, setup)
	return number, nil
}
