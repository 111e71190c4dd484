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
	// hangTimeout is how long one small write may take on a disk that is only slow.
	hangTimeout = 30 * time.Second
	probeEvery  = 10 * time.Second
	checkEvery  = time.Second
	// stopGrace is the time that a process with a hung disk gets for the parts of its shutdown that need none.
	stopGrace = 20 * time.Second
	probeFile = "probe"
)

// DiskWatch detects a hung disk, on which writes neither end nor fail. It times only small writes: its own
// probes, and those of Begin. So a large file may take any time. It counts checks instead of reading the clock, so
// the time during which the whole process was suspended does not count.
//
// Set the fields before Run. The methods may be called from any goroutine.
type DiskWatch struct {
	Dirs    []string      // each gets a file that is overwritten regularly
	Timeout time.Duration // after which a write hangs; at least 30 s are used
	Faults  Faults
	NoSync  bool // for tests
	// Also, if not nil, is called every second while the disk works, and must not block. Its error counts as a hang too.
	Also func() error

	mu     sync.Mutex // guards what follows
	writes map[*pendingWrite]bool
	err    error
	hung   chan struct{} // see Hung; nil until it is needed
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

// Err returns an error that names the disk while that hangs, and otherwise the last result of Also.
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

// Run watches the disk while it calls work, which must return when ctx ends. A write cannot be interrupted, so
// if the disk hangs then, Run returns an error and leaves work running.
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
			return fmt.Errorf("stopped without closing its files: %w", err)
		}
	}
}

// check ages the writes in progress, and returns the new result of Err.
func (w *DiskWatch) check() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	var oldest pendingWrite
	for write := range w.writes {
		if write.age += checkEvery; write.age > oldest.age {
			oldest = *write
		}
	}

	var err error
	if oldest.age > max(w.Timeout, hangTimeout) {
		err = fmt.Errorf("the disk of %s hangs: a write has not ended for %s; check that disk or its file server", oldest.dir, oldest.age)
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
			_ = w.overwrite(filepath.Join(dir, probeFile)) // a write that fails does not hang
			if w.Faults.Disk != nil {
				_ = ctxtime.Sleep(ctx, w.Faults.Disk()) // the loop notices the end
			}
			end()
		}
	}
}

// overwrite writes one byte in place. That needs no commit of the file system's journal, which may wait for large files.
func (w *DiskWatch) overwrite(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	if _, err = f.WriteString("\n"); err == nil && !w.NoSync {
		err = syncData(f)
	}
	return errors.Join(err, f.Close())
}
