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

	"github.com/lockstep-ml/lockstep/internal/app/home"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// A node without --data-dir keeps its data in ~/.lockstep/nodes/MACHINE:
//
//	coordinator-ID/   a coordinator, by its --id
//	worker-ID/        a worker with --id
//	workerN/          a worker without --id, which takes the lowest number that no running worker has
//	workerN.lock      locked by that worker; the operating system releases it, also after a kill
//
// The other defaults of a worker change only together with this one, so a command that names --data-dir is unaffected.

// nodesDir creates and returns the folder that has the default data directories of this machine.
func nodesDir() (string, error) {
	h, err := home.Open()
	if err != nil {
		return "", fmt.Errorf("--data-dir is missing, and has no default: %w", err)
	}

	dir := h.Nodes()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", fmt.Errorf("--data-dir is missing, and its default cannot be created: %w; give a directory, or set LOCKSTEP_HOME", err)
	}
	return dir, nil
}

// namedDir returns the default data directory of a node that has an id. kind is coordinator or worker.
func namedDir(kind, id string) (string, error) {
	parent, err := nodesDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(parent, kind+"-"+url.QueryEscape(id)), nil
}

// numberedDir reserves the first free numbered directory for a worker, until the lock is closed.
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

		// A worker may have been given this directory with --data-dir.
		inner := filepath.Join(dir, "lock")
		if _, err := os.Stat(inner); err != nil || !filelock.Held(inner) {
			return dir, number, lock, nil
		}
		_ = lock.Close() // nothing was written
	}
}

// useDefaultDir gives a worker without --data-dir a directory, an id and a port that no other worker of this machine
// has, except where flags name them. The caller must call release after the worker has stopped.
//
// A worker with a token gets no default: its directory would make a later worker without flags join that cluster.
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
		release = func() { _ = lock.Close() } // nothing was written
	}

	if !flags.Changed("listen") && conf.Advertise == "" {
		conf.Listen = "127.0.0.1:0"
	}
	w.defaultDir = conf.DataDir
	return release, nil
}
