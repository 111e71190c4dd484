package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/connection/home"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// A node that is started without --data-dir keeps its data in ~/.lockstep/nodes/MACHINE:
//
//	coordinator-ID/   a coordinator, by its --id
//	worker-ID/        a worker with --id
//	workerN/          a worker without --id, which takes the lowest number that no running worker has
//	workerN.lock      locked by that worker; the operating system releases it, also after a kill
//
// A worker gets a numbered id and a free port only when it also uses a default directory. A command line with
// --data-dir keeps the fixed defaults for --id and --listen.

// nodesDir creates and returns the parent directory of this machine's default data directories.
func nodesDir() (string, error) {
	h, err := home.Open()
	if err != nil {
		return "", fmt.Errorf("--data-dir is required, because its default cannot be determined: %w", err)
	}

	dir := h.Nodes()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("--data-dir is missing, and its default cannot be created: %w; give a directory, or set LOCKSTEP_HOME", err)
	}
	return dir, nil
}

// namedDir returns the default data directory for a node with an explicit id. The kind is "coordinator" or "worker".
func namedDir(kind, id string) (string, error) {
	parent, err := nodesDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(parent, kind+"-"+url.QueryEscape(id)), nil
}

// numberedDir reserves the first directory worker1, worker2, … that no running worker uses. The reservation lasts until
// the returned lock is closed.
func numberedDir() (dir string, number int, lock io.Closer, err error) {
	parent, err := nodesDir()
	if err != nil {
		return "", 0, nil, err
	}

	for number = 1; ; number++ {
		dir = filepath.Join(parent, fmt.Sprintf("worker%d", number))
		lock, err = filelock.TryLock(dir + ".lock")
		if errors.Is(err, filelock.ErrLocked) {
			continue
		}
		if err != nil {
			return "", 0, nil, fmt.Errorf("--data-dir is missing, and its default cannot be locked: %w; give a directory, or set LOCKSTEP_HOME", err)
		}

		// A worker that was given this directory with --data-dir does not hold the reservation lock. So also check the
		// lock inside the directory.
		inner := filepath.Join(dir, "lock")
		if _, err := os.Stat(inner); err != nil || !filelock.Held(inner) {
			return dir, number, lock, nil
		}
		_ = lock.Close() // Ignore the error: nothing was written to the lock file.
	}
}

// useDefaultDir chooses a data directory, an id and a port for a worker that was started without --data-dir, so that
// several workers can run on one machine. Explicit flags take precedence. The caller must call release after the worker
// has stopped.
//
// A worker with a join token gets no default directory. It would store its certificate there, and a worker that is
// later started without flags would then join that cluster unexpectedly.
func (w *workerNode) useDefaultDir(flags *pflag.FlagSet) (release func(), err error) {
	conf, release := &w.conf, func() {}
	if flags.Changed("data-dir") || w.token != "" {
		return release, nil
	}

	if flags.Changed("id") {
		if conf.DataDir, err = namedDir("worker", conf.ID); err != nil {
			return nil, err
		}
	} else {
		dir, number, lock, err := numberedDir()
		if err != nil {
			return nil, err
		}
		conf.DataDir = dir
		conf.ID = fmt.Sprintf("%s-w%d", cmp.Or(conf.ID, "worker"), number)
		release = func() { _ = lock.Close() } // Ignore the error from Close: nothing was written to the lock file.
	}

	if !flags.Changed("listen") && conf.Advertise == "" {
		conf.Listen = "127.0.0.1:0"
	}
	// Workers in default directories were private before their directories recorded that.
	w.private = w.private || !flags.Changed("private")
	w.defaultDir = conf.DataDir
	return release, nil
}
