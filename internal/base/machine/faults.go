package machine

import (
	"syscall"
	"time"
)

// Faults makes a machine misbehave, for simulations. Functions that are nil do nothing.
type Faults struct {
	// Clock returns how far the time of day is ahead.
	Clock func() time.Duration
	// Disk returns how much longer every write to disk takes.
	Disk func() time.Duration
	// Full reports whether the disk has no room for uploads, checkpoints and models.
	Full func() bool
	// LogFull reports whether it has no room for the Raft log.
	LogFull func() bool
	// Space returns the free and the total bytes of the disk, in place of the real ones.
	Space func() (free, total int64)
	// Memory returns the bytes that a worker may use, or 0 for those of the real machine.
	Memory func() int64
	// Available returns the part of those that other programs leave it, or 0 if that is unknown.
	Available func() int64
	// Speed is the operations per second that a worker reports instead of measuring them, unless it is 0.
	Speed float64
}

// Now returns the time of day.
func (f Faults) Now() time.Time {
	if f.Clock == nil {
		return time.Now()
	}
	return time.Now().Add(f.Clock())
}

// MemoryLimit returns the bytes that this process may use, or 0 if unknown.
func (f Faults) MemoryLimit() int64 {
	if f.Memory != nil && f.Memory() > 0 {
		return f.Memory()
	}
	return Memory()
}

// AvailableMemory returns the bytes that this process could hold now, or 0 if unknown.
func (f Faults) AvailableMemory() int64 {
	if f.Available != nil {
		return f.Available()
	}
	return Available()
}

// Write takes the additional time of a write to disk.
func (f Faults) Write() {
	if f.Disk != nil {
		time.Sleep(f.Disk())
	}
}

// NoSpace returns the error of a write to a full disk while that is simulated, otherwise nil.
func (f Faults) NoSpace() error {
	if f.Full != nil && f.Full() {
		return syscall.ENOSPC
	}
	return nil
}

// DiskSpace returns the free and the total bytes of the file system of dir, or zeros if unknown.
func (f Faults) DiskSpace(dir string) (free, total int64) {
	if f.Space != nil {
		free, total = f.Space()
	} else {
		free, total = diskSpace(dir)
	}
	if f.NoSpace() != nil {
		free = 0
	}
	return free, total
}
