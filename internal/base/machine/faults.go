package machine

import (
	"syscall"
	"time"
)

// Faults injects machine faults in simulations. A nil function injects nothing.
type Faults struct {
	// Clock returns the offset that is added to the wall-clock time.
	Clock func() time.Duration
	// Disk returns how much longer every write to disk takes.
	Disk func() time.Duration
	// Full reports whether the disk has no space left for uploads, checkpoints and models.
	Full func() bool
	// LogFull reports whether the disk has no space left for the Raft log.
	LogFull func() bool
	// Space returns simulated values for the free and the total bytes of the disk.
	Space func() (free, total int64)
	// Memory returns a simulated memory limit for a worker in bytes, or 0 to use the real limit.
	Memory func() int64
	// Available returns the simulated number of bytes of memory that other programs leave to a worker, or 0 if that is
	// unknown.
	Available func() int64
	// Speed, if not 0, is the speed in operations per second that a worker reports instead of measuring it.
	Speed float64
}

// Now returns the wall-clock time, including any simulated clock offset.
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

// AvailableMemory returns the bytes of memory that this process uses plus the bytes that are still free, or 0 if that
// is unknown.
func (f Faults) AvailableMemory() int64 {
	if f.Available != nil {
		return f.Available()
	}
	return Available()
}

// Write sleeps for the simulated extra latency of a disk write.
func (f Faults) Write() {
	if f.Disk != nil {
		time.Sleep(f.Disk())
	}
}

// NoSpace returns ENOSPC while a full disk is being simulated, and nil otherwise.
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
