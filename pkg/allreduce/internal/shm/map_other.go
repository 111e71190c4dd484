//go:build !linux

package shm

import "errors"

// Offer fails: only Linux has anonymous memory that processes can share.
func Offer() (*Region, string, func(), error) { return nil, "", nil, errors.ErrUnsupported }

// Accept fails, like Offer.
func Accept(string) (*Region, error) { return nil, errors.ErrUnsupported }

// Yield does nothing.
func Yield() {}

func unmap([]byte) {}
