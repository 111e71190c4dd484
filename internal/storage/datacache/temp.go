package datacache

import (
	"fmt"
	"os"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

const (
	// checkBytes is how much is written to a file between two measurements of the free space.
	checkBytes = 8 << 20
	// maxReserve bounds the twentieth of a disk that stays free.
	maxReserve = 256 << 20
)

// Temp is a file that is being written. Commit or Discard it.
type Temp struct {
	*os.File
	dir       Dir
	done      bool
	unchecked int64 // bytes that were written since the free space was measured
	faults    machine.Faults
}

// Create starts a file.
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

// Scratch starts a file that is never committed. Except on Windows it has no name, so a process that is
// killed leaves nothing behind.
func (d Dir) Scratch() (*Temp, error) {
	t, err := d.Create()
	if err == nil {
		_ = os.Remove(t.Name()) // otherwise Discard does
	}
	return t, err
}

// Write returns ErrNoRoom instead of filling the disk, which may hold a Raft log or checkpoints too.
func (t *Temp) Write(p []byte) (int, error) {
	if err := t.checkRoom(int64(len(p))); err != nil {
		return 0, err
	}
	return t.File.Write(p)
}

// WriteAt is Write at an offset. It is not safe for concurrent use.
func (t *Temp) WriteAt(p []byte, offset int64) (int, error) {
	if err := t.checkRoom(int64(len(p))); err != nil {
		return 0, err
	}
	return t.File.WriteAt(p, offset)
}

func (t *Temp) checkRoom(size int64) error {
	if t.unchecked += size; t.unchecked < checkBytes {
		return nil
	}
	if free, total := t.faults.DiskSpace(string(t.dir)); total > 0 && free-size < min(total/20, maxReserve) {
		return fmt.Errorf("%w: the disk of %s is nearly full", ErrNoRoom, t.dir)
	}
	t.unchecked = 0
	return nil
}

// Commit closes the file and makes it the entry of a key.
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
		_ = t.Close()           // nobody will read it
		_ = os.Remove(t.Name()) // a leftover is removed after an hour
	}
}
