//go:build !linux

package datacache

import "errors"

// Free would release the disk space of a byte range of the file, but that is supported only on Linux.
func (t *Temp) Free(offset, size int64) error { return errors.ErrUnsupported }
