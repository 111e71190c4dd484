package datacache

import (
	"fmt"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

const (
	// checkBytes is the number of bytes written to a file between checks of the free disk space.
	checkBytes = 8 << 20
	// maxReserve caps the disk space that the cache leaves free. It leaves 5% of the disk or maxReserve bytes,
	// whichever is less.
	maxReserve = 256 << 20
)

// Temp is a temporary file in the cache directory. Call Commit to turn it into a cache entry, or Discard to delete it.
type Temp struct {
	*os.File
	dir       Dir
	done      bool
	unchecked int64 // unchecked counts the bytes written since the free disk space was last checked.
	faults    machine.Faults
}

// Create creates a temporary file in the cache directory.
func (d Dir) Create() (*Temp, error) {
	if d == "" {
		return nil, ErrNoRoom
	}
	if err := os.MkdirAll(string(d), 0o700); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp(string(d), tempPattern)
	if err != nil {
		return nil, err
	}
	return &Temp{File: f, dir: d}, nil
}

// Scratch creates a temporary file that will never be committed. Except on Windows, the file is unlinked immediately,
// so a killed process leaves nothing behind.
func (d Dir) Scratch() (*Temp, error) {
	t, err := d.Create()
	if err == nil {
		_ = os.Remove(t.Name()) // If the open file cannot be removed now, Discard removes it later.
	}
	return t, err
}

// Write implements io.Writer. It returns ErrNoRoom rather than fill up the disk, which may also hold a Raft log or
// checkpoints.
func (t *Temp) Write(p []byte) (int, error) {
	if err := t.checkRoom(int64(len(p))); err != nil {
		return 0, err
	}
	return t.File.Write(p)
}

// WriteAt is like Write, but writes at the given offset. It is not safe for concurrent use.
func (t *Temp) WriteAt(p []byte, offset int64) (int, error) {
	if err := t.checkRoom(int64(len(p))); err != nil {
		return 0, err
	}
	return t.File.WriteAt(p, offset)
}

func (t *Temp) checkRoom(size int64) error {
	t.unchecked += size
	if t.unchecked < checkBytes {
		return nil
	}
	if free, total := t.faults.DiskSpace(string(t.dir)); total > 0 && free-size < min(total/20, maxReserve) {
		return fmt.Errorf("%w: the disk of %s is nearly full", ErrNoRoom, t.dir)
	}
	t.unchecked = 0
	return nil
}

// Commit closes the file, and stores it in the cache under the given key.
func (t *Temp) Commit(key string) error {
	defer t.Discard()
	info, err := t.Stat()
	if err == nil {
		err = t.dir.MakeRoom(info.Size(), nil)
	}
	if err != nil {
		return err
	}
	return t.rename(key + entrySuffix)
}

func (t *Temp) rename(name string) error {
	err := t.Close()
	if err == nil {
		err = atomicfile.Rename(t.Name(), t.dir.path(name))
	}
	t.done = err == nil
	return err
}

// Discard closes and removes the file, unless it was committed.
func (t *Temp) Discard() {
	if !t.done {
		t.done = true
		_ = t.Close()           // Ignore the error: the content is being thrown away.
		_ = os.Remove(t.Name()) // Ignore the error: the cache deletes leftover files after an hour.
	}
}
