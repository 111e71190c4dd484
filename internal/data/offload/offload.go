// Package offload runs the expensive part of preparing a dataset, decoding images and tokenizing texts, on all local
// cores and on other machines. In a cluster, idle workers do this for the leader.
//
// # Terms
//
//	item    one image or text, with all settings that its result depends on
//	batch   consecutive items that one thread encodes, in some tens of milliseconds
//	task    a batch that is serialized for another machine
//	setup   the serialized tokenizers, which all tasks of a split share
//	piece   a task whose pixels stay on the other machine, as a part of a shard (keep.go)
//
// A Queue collects items into batches, gives each batch to the first thread or machine that is free, and returns the
// results in the order of the items. A result depends only on its item, so the dataset is the same no matter who
// encodes which part. A task that fails on another machine is run locally.
//
// # Interruptions
//
// The same data always give the same tasks. Each worker caches its results in a Journal, and tells the next leader
// which results it has. A restarted preparation therefore reads and sends the files again, but computes only the
// remaining tasks.
//
// # Faulty machines
//
// A queue recomputes the first remote task locally, and then a sample of the later ones at a decreasing rate. If a
// result differs, the earlier results are suspect too, so the queue fails and the workers clear their journals. This
// detects a machine that often computes wrong results, but not a single error.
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
	"github.com/lockstep-ml/lockstep/internal/tokenizer"
)

// Task is a serialized batch of items to encode. Setup and Input are opaque to the code that transports it.
type Task struct {
	// Setup holds the serialized tokenizers, which can take many megabytes. It is the same for all tasks of a split.
	Setup []byte
	Input []byte
	Piece Piece
}

// Pool runs tasks on other machines. It is safe for concurrent use.
type Pool interface {
	// Size returns the number of tasks that the pool can currently run at once.
	Size() int
	// Run runs a task remotely and returns the same result as Runner.Run. After any error, the caller runs the task
	// locally.
	Run(ctx context.Context, t Task) ([]byte, error)
	// Forget makes the remote machines drop their cached results.
	Forget()
}

type poolKey struct{}

// checkedPool wraps a Pool with the state of the spot checks on its results.
type checkedPool struct {
	Pool
	sample sample
	wrong  atomic.Bool
	shards atomic.Int64 // the latest value of Piece.Shard
}

// With returns a context in which queues use a pool besides the cores of this machine.
func With(ctx context.Context, p Pool) context.Context {
	return context.WithValue(ctx, poolKey{}, &checkedPool{Pool: p})
}

// Wrong reports whether a spot check has found a wrong result from the remote machines (the Pool) attached to ctx. If
// so, the caller should repeat the work without them.
func Wrong(ctx context.Context) bool {
	p, ok := ctx.Value(poolKey{}).(*checkedPool)
	return ok && p.wrong.Load()
}

// Runner runs tasks on this machine. The zero Runner is ready, and is safe for concurrent use.
type Runner struct {
	mu      sync.Mutex // guards the fields below
	setup   []byte     // the serialized tokenizers of the most recent task, from which the encoder was built
	encoder Encoder
}

// Run encodes the images and texts of a task, and returns the serialized results. It uses one core, and observes the
// memory limit for images (imagefile.Budget) in ctx if there is one.
func (r *Runner) Run(ctx context.Context, t Task) (result []byte, err error) {
	defer panics.Catch(&err)
	encoder, err := r.encoderOf(t.Setup)
	if err != nil {
		return nil, fmt.Errorf("reading the setup of the encoding task: %w", err)
	}
	items, err := unpack(t.Input, filesOf)
	if err != nil {
		return nil, fmt.Errorf("reading the input of the encoding task: %w", err)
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
