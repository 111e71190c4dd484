package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
)

const (
	// hangTimeout is the longest time that a small write may take before the disk counts as hung and not just slow.
	hangTimeout = 30 * time.Second
	probeEvery  = 10 * time.Second
	checkEvery  = time.Second
	// stopGrace is how long a process with a hung disk may spend on shutting down. It allows the steps that need no
	// disk to finish.
	stopGrace = 20 * time.Second
	probeFile = "probe"
)

// DiskWatch detects a hung disk, on which writes neither complete nor fail. It times only small writes, namely its own
// probes and the writes announced with Begin, so writing a large file may take any time. It measures time by counting
// its periodic checks, so time during which the whole process was suspended does not count.
//
// Set the fields before calling Run. The methods may be called from any goroutine.
type DiskWatch struct {
	Dirs    []string      // the directories to watch; a probe file in each is overwritten regularly
	Timeout time.Duration // how long a write may take before the disk counts as hung; at least 30 s
	Faults  Faults
	NoSync  bool // NoSync skips the fsync of the probe files. It is meant for tests.
	// Also is an optional extra health check. It is called every second while the disk works, and must not block. An
	// error from it is treated like a hung disk.
	Also func() error

	mu     sync.Mutex // guards the fields below
	writes map[*pendingWrite]bool
	err    error
	hung   chan struct{} // the channel that Hung returns; created on demand
}

type pendingWrite struct {
	dir string
	age time.Duration
}

// Begin records that a small write in a directory is in progress, until end is called.
func (w *DiskWatch) Begin(dir string) (end func()) {
	write := &pendingWrite{dir: dir}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.writes == nil {
		w.writes = map[*pendingWrite]bool{}
	}
	w.writes[write] = true
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.writes, write)
	}
}

// Err returns an error while a watched disk hangs, and the error names the affected directory. Otherwise Err returns
// the latest result of the optional health check in DiskWatch.Also.
func (w *DiskWatch) Err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// Hung returns a channel that is closed if the disk hangs now, or when it next does.
func (w *DiskWatch) Hung() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hungLocked()
}

func (w *DiskWatch) hungLocked() chan struct{} {
	if w.hung == nil {
		w.hung = make(chan struct{})
	}
	return w.hung
}

// Run calls work and watches the disk until work returns, which it must do when ctx ends. A hung write cannot be
// interrupted. If the disk hangs during shutdown, Run therefore returns an error and leaves work running.
func (w *DiskWatch) Run(ctx context.Context, work func() error) error {
	done := make(chan error, 1)
	go func() {
		probing, stop := context.WithCancel(context.Background())
		var probes sync.WaitGroup
		probes.Go(func() { w.probe(probing) })
		err := work()
		stop()
		probes.Wait()
		done <- err
	}()
	tick := time.NewTicker(checkEvery)
	defer tick.Stop()
	for stopping := time.Duration(0); ; {
		select {
		case err := <-done:
			return err
		case <-tick.C:
		}
		if ctx.Err() != nil {
			stopping += checkEvery
		}
		if err := w.check(); err != nil && stopping >= stopGrace {
			return fmt.Errorf("lockstep could not shut down cleanly: %w", err)
		}
	}
}

// check adds one check interval to the age of each write in progress, to detect a write that hangs. It updates and
// returns the error that Err reports.
func (w *DiskWatch) check() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var oldest pendingWrite
	for write := range w.writes {
		write.age += checkEvery
		if write.age > oldest.age {
			oldest = *write
		}
	}

	var err error
	if oldest.age > max(w.Timeout, hangTimeout) {
		err = fmt.Errorf("the disk of %s hangs: a write has not finished after %s; check that disk or its file server", oldest.dir, oldest.age)
	} else if w.Also != nil {
		err = w.Also()
	}

	if err != nil && w.err == nil {
		close(w.hungLocked())
	} else if err == nil && w.err != nil {
		w.hung = nil
	}
	w.err = err
	return err
}

// probe writes to each directory regularly, until ctx ends.
func (w *DiskWatch) probe(ctx context.Context) {
	for ctxtime.Sleep(ctx, probeEvery) == nil {
		for _, dir := range w.Dirs {
			end := w.Begin(dir)
			// Ignore the error: only a write that never returns counts as a hang.
			_ = w.overwrite(filepath.Join(dir, probeFile))
			if w.Faults.Disk != nil {
				_ = ctxtime.Sleep(ctx, w.Faults.Disk()) // The loop condition handles cancellation.
			}
			end()
		}
	}
}

// overwrite writes one byte in place and syncs it. An in-place write needs no commit of the file system's journal,
// which could have to wait for large files.
func (w *DiskWatch) overwrite(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n")
	if err == nil && !w.NoSync {
		err = syncData(f)
	}
	return errors.Join(err, f.Close())
}
