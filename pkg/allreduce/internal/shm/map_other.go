//go:build !linux

package shm

import "errors"

// Offer always fails, because this package supports shared memory only on Linux.
func Offer() (*Region, string, func(), error) { return nil, "", nil, errors.ErrUnsupported }

// Accept always fails, because this package supports shared memory only on Linux.
func Accept(string) (*Region, error) { return nil, errors.ErrUnsupported }

// Yield does nothing on systems other than Linux.
func Yield() {}

func unmap([]byte) {}
