package datacache

import "golang.org/x/sys/unix"

// Free releases the disk space of a byte range by punching a hole in the file. The range then reads as zeros.
func (t *Temp) Free(offset, size int64) error {
	return unix.Fallocate(int(t.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, offset, size)
}
