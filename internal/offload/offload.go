// Package offload lets other machines do the costly part of preparing a dataset: decoding images and
// tokenizing texts. A Task holds all that is needed for a run of records, and its result depends on
// nothing else, so a dataset is the same whoever encodes which part.
package offload

import (
	"context"
	"errors"
)

// Task is a run of records to encode. Both fields are opaque to those who carry it.
type Task struct {
	// Setup is the same for all tasks of a split. It may be a tokenizer of many megabytes.
	Setup []byte
	Input []byte
}

// Pool runs tasks on other machines. It is safe for concurrent use.
type Pool interface {
	// Size returns how many tasks it can run at once now.
	Size() int
	// Run returns what Runner.Run does. After any error, the caller runs the task itself.
	Run(ctx context.Context, t Task) ([]byte, error)
}

type poolKey struct{}

// With returns a context in which preparation uses a pool besides the cores of this machine.
func With(ctx context.Context, p Pool) context.Context { return context.WithValue(ctx, poolKey{}, p) }

// Runner runs tasks on this machine. The zero Runner is ready, and is safe for concurrent use.
type Runner struct{}

// Run returns the result of a task. It uses one core.
func (r *Runner) Run(context.Context, Task) ([]byte, error) {
	return nil, errors.New("offload: unknown kind of task")
}
