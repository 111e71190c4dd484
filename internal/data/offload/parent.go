package offload

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/base/child"
)

// A coordinator prepares datasets in a child process, which has no network connections. Its tasks therefore take this
// route:
//
//	Queue -> ParentPool --pipe--> WithWorkers -> Workers --gRPC--> Host.Serve --pipe--> Runner
//	  the leader's child            the leader                     a worker             its child

// Workers runs encoding tasks on the cluster's workers. It is the parent process's counterpart of Pool.
type Workers interface {
	Size() int
	// Run runs an encoding task on a worker. The setup holds the serialized tokenizers. Tasks with the same setup have
	// the same setupNumber.
	Run(ctx context.Context, setupNumber int, setup, input []byte) ([]byte, error)
	Forget()
}

// Every request from the child process to its parent ends in a number. In a request to run a task, that number
// identifies the task's tokenizers (its setup). These negative numbers mark the other kinds of requests.
const (
	askSize        = -1 - iota
	askSetupNumber // asks the parent to store the setup in the message, and to return its number
	askForget
)

// WithWorkers returns a context in which child processes can send tasks to the given workers, using ParentPool.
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

	mu     sync.Mutex // guards setups, whose indexes match those in the parent process
	setups [][]byte
}

// ParentPool returns a Pool for use in a child process. It forwards tasks to the workers that the parent passed to
// WithWorkers. Its size is 0 if there are none.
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
	size, _ := p.askNumber(withNumber(nil, askSize)) // Without a parent process this fails, and the size is 0.
	return size
}

func (p *parentPool) Forget() {
	_, _ = child.Ask(p.ctx, withNumber(nil, askForget)) // Without a parent process, there are no results to forget.
}

func (p *parentPool) Run(ctx context.Context, t Task) ([]byte, error) {
	number, err := p.register(t.Setup)
	if err != nil {
		return nil, err
	}
	return child.Ask(ctx, withNumber(t.Input, int64(number)))
}

// register returns the number by which the parent process knows the given serialized tokenizers. It first sends the
// tokenizers if the parent does not have them yet.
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
