// Package offload does the costly part of preparing a dataset, decoding images and tokenizing texts,
// on all cores and on other machines.
//
// # Terms
//
//	item    one image or text, with all settings that its result depends on
//	batch   consecutive items that one thread encodes, in some tens of milliseconds
//	task    a batch in the form in which it travels to another machine
//
// A Queue collects items into batches, gives each batch to the thread or the machine that is free first,
// and returns the results in the order of the items. A result depends on its item alone, so a dataset is
// the same whoever encodes which part. A task that fails elsewhere is run locally.
//
// # Interruptions
//
// The same data give the same tasks. Each worker keeps its results in a Journal, and tells the next leader which it
// has. A repeated preparation therefore reads and sends the files again, but computes only the remaining tasks.
//
// # Faulty machines
//
// A queue repeats the first task that ran elsewhere, and a sample that thins out. If a result differs, the earlier ones
// are suspect too, so the queue fails and the workers empty their journals.
// That finds a machine that often computes wrongly, not a single error.
package offload

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/pkg/tokenizer"
)

// Task is a batch to encode. Both fields are opaque to those who carry it.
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
	// Forget makes the machines drop the results that they have kept.
	Forget()
}

type poolKey struct{}

// checkedPool is a pool with what its queues have found.
type checkedPool struct {
	Pool
	sample sample
	wrong  atomic.Bool
}

// With returns a context in which queues use a pool besides the cores of this machine.
func With(ctx context.Context, p Pool) context.Context {
	return context.WithValue(ctx, poolKey{}, &checkedPool{Pool: p})
}

// Wrong reports whether the pool of ctx has returned a wrong result: repeat the work without the pool.
func Wrong(ctx context.Context) bool {
	p, ok := ctx.Value(poolKey{}).(*checkedPool)
	return ok && p.wrong.Load()
}

// Runner runs tasks on this machine. The zero Runner is ready, and is safe for concurrent use.
type Runner struct {
	mu      sync.Mutex // guards the fields below
	setup   []byte     // of the last task
	encoder Encoder
}

// Run returns the result of a task. It uses one core, and the imagefile.Budget of ctx if it has one.
func (r *Runner) Run(ctx context.Context, t Task) (result []byte, err error) {
	defer panics.Catch(&err)
	encoder, err := r.encoderOf(t.Setup)
	if err != nil {
		return nil, fmt.Errorf("the setup of the task: %w", err)
	}
	items, err := unpack(t.Input, filesOf)
	if err != nil {
		return nil, fmt.Errorf("the input of the task: %w", err)
	}
	results, err := encoder.encodeAll(ctx, items)
	if err != nil {
		return nil, err
	}
	return PackResults(results)
}

// setup holds the files of each tokenizer, sorted by name.
type setup [][]file

type file struct{ Name, Content string }

func setupOf(e Encoder) ([]byte, error) {
	all := make(setup, len(e))
	for i, t := range e {
		files := t.Files()
		for _, name := range slices.Sorted(maps.Keys(files)) {
			all[i] = append(all[i], file{name, files[name]})
		}
	}
	return pack(all)
}

func (r *Runner) encoderOf(packed []byte) (Encoder, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.setup != nil && bytes.Equal(packed, r.setup) {
		return r.encoder, nil
	}
	all, err := unpack[setup](packed, nil)
	if err != nil {
		return nil, err
	}
	var encoder Encoder
	for _, files := range all {
		byName := map[string]string{}
		for _, f := range files {
			byName[f.Name] = f.Content
		}
		t, err := tokenizer.FromFiles(byName)
		if err != nil {
			return nil, err
		}
		encoder = append(encoder, t)
	}
	r.setup, r.encoder = packed, encoder
	return encoder, nil
}
