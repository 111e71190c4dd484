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

	"github.com/lockstep-ml/lockstep/internal/app/connect"
	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/app/runner"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/dataset"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// Options say where a call computes, and who hears of it. The zero value uses all cores in this process.
type Options struct {
	// Cluster is the running cluster to train on, if it has coordinators.
	Cluster client.Config
	// Workers is the number of workers in this process, and Threads that of each one's threads; 0 chooses them.
	Workers, Threads int
	// Kinds adds layers and recipes that are written in Go to those that jobs may name.
	Kinds nn.Kinds
	// Cache is a directory that keeps prepared data for later calls; "" keeps none.
	Cache string
	// Progress, if not nil, receives measurements while jobs run. One call never runs it concurrently.
	Progress func(Progress)
	// Log, if not nil, receives warnings and notes as lines of text.
	Log io.Writer
}

// call runs do with the target that o describes, and removes what that needed.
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
	} else if !on.Remote { // the coordinator and the workers still prepare the data only once
		cache, err = os.MkdirTemp("", "lockstep-cache-")
		defer os.RemoveAll(cache)
	}
	if err != nil {
		return result, fmt.Errorf("directory for prepared data: %w", err)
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

// logWriter lets the goroutines of a call share Options.Log.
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
