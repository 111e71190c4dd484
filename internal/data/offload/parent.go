package offload

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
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
	// Run runs an encoding task on a worker. Tasks with the same setup have the same setupNumber.
	Run(ctx context.Context, setupNumber int, t Task) ([]byte, error)
	Forget()
	Keepers
}

// Every request from the child process to its parent ends in a number. In a request to run a task, that number
// identifies the task's tokenizers (its setup). These negative numbers mark the other kinds of requests.
const (
	askSize        = -1 - iota
	askSetupNumber // asks the parent to store the setup in the message, and to return its number
	askForget
	askKeeperThreads
	askAreKept // the message holds the names of shards, separated by spaces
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
		case number == askKeeperThreads:
			return withNumber(nil, int64(w.KeeperThreads())), nil
		case number == askAreKept:
			if w.AreKept(strings.Fields(string(data))) {
				return withNumber(nil, 1), nil
			}
			return withNumber(nil, 0), nil
		case number < 0 || number >= int64(len(known)):
			return nil, errors.New("unknown setup")
		}
		input, piece, err := cutPiece(data)
		if err != nil {
			return nil, err
		}
		return w.Run(ctx, int(number), Task{Setup: known[number], Input: input, Piece: piece})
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

// ParentKeepers returns the Keepers for use in a child process, like [ParentPool].
func ParentKeepers(ctx context.Context) Keepers { return &parentPool{ctx: ctx} }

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

func (p *parentPool) KeeperThreads() int {
	threads, _ := p.askNumber(withNumber(nil, askKeeperThreads)) // Without a parent process, there are no workers.
	return threads
}

func (p *parentPool) AreKept(names []string) bool {
	answer, _ := p.askNumber(withNumber([]byte(strings.Join(names, " ")), askAreKept)) // Without a parent process, none are.
	return answer == 1
}

func (p *parentPool) Forget() {
	_, _ = child.Ask(p.ctx, withNumber(nil, askForget)) // Without a parent process, there are no results to forget.
}

func (p *parentPool) Run(ctx context.Context, t Task) ([]byte, error) {
	number, err := p.register(t.Setup)
	if err != nil {
		return nil, err
	}
	return child.Ask(ctx, withNumber(withPiece(t.Input, t.Piece), int64(number)))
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
