package lockstep

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/connection/connect"
	"github.com/lockstep-ml/lockstep/internal/data/dataset"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/submission/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Options controls where a job runs and how its progress is reported. The zero value runs the job in this process, on
// all cores.
type Options struct {
	// Cluster specifies a running cluster to train on. It is used only if Cluster.Coordinators is not empty.
	Cluster client.Config
	// Workers is the number of workers to run in this process, and Threads is the number of threads per worker. A value
	// of 0 is chosen automatically.
	Workers, Threads int
	// Kinds registers custom layers and recipes, written in Go, that jobs can use in addition to the built-in ones.
	Kinds nn.Kinds
	// Cache is a directory in which preprocessed data is kept for later calls. If it is empty, nothing is kept.
	Cache string
	// Progress, if not nil, receives the loss and metrics while jobs run. Within one call to this package, it is never
	// invoked concurrently.
	Progress func(Progress)
	// Log, if not nil, receives warnings and notes as lines of text.
	Log io.Writer
}

// call does the setup that all of the package's functions share. It converts o into a runner.Target, runs do with that
// target, and removes any temporary cache afterwards. It also rewrites error messages for Go callers.
func call[T any](ctx context.Context, o Options, do func(runner.Target, runner.Observer) (T, error)) (result T, err error) {
	log := &logWriter{out: cmp.Or(o.Log, io.Discard)}
	on := runner.Target{
		Log:           log,
		Remote:        len(o.Cluster.Coordinators) > 0,
		Session:       connect.Session{Coordinators: o.Cluster.Coordinators, Security: o.Cluster.Security, Patience: o.Cluster.Patience, Log: log},
		Send:          "auto",
		Local:         localcluster.Config{InProcess: true, Coordinators: 1, Workers: o.Workers, Threads: o.Threads, Log: log},
		ChooseWorkers: o.Workers == 0,
	}
	on.Session.ReconnectTimeout, on.Session.OnOutage = o.Cluster.ReconnectTimeout, o.Cluster.OnOutage

	cache := o.Cache
	if cache != "" {
		cache, err = filepath.Abs(cache)
	} else if !on.Remote {
		// Use a temporary cache, so that the coordinator and the workers in this process preprocess the data only once.
		cache, err = os.MkdirTemp("", "lockstep-cache-")
		defer os.RemoveAll(cache)
	}
	if err != nil {
		return result, fmt.Errorf("cannot set up the directory for prepared data: %w", err)
	}
	on.Reader = job.Reader{Kinds: o.Kinds, Decoding: dataset.Decoding{Cache: cache}}
	result, err = do(on, newObserver(on.Reader, o.Progress))
	if err == nil {
		return result, nil
	}
	if ctx.Err() != nil && !errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return result, libraryError{err}
}

// logWriter serializes concurrent writes to Options.Log, and replaces the command-line flags in messages with Go
// fields.
type logWriter struct {
	mu  sync.Mutex // guards out
	out io.Writer
}

func (w *logWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := io.WriteString(w.out, withoutFlags(string(p)))
	return len(p), err
}
