//go:build !linux

package datacache

import "errors"

// Free returns the disk space of a range of the file, but only on Linux.
func (t *Temp) Free(offset, size int64) error { return errors.ErrUnsupported }
