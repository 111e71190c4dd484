// Package oserr gives tests the operating system's error messages. Windows words them differently from Unix, and in the
// user's language, so tests cannot hard-code them.
package oserr

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// MissingData is the text with which dataset readers report a missing file, on every operating system.
const MissingData = "no such file"

// NotExist returns the error message for a file that is missing from an existing directory.
func NotExist() string { return syscall.ENOENT.Error() }

// AddressInUse returns the error message for listening on a port that is already in use.
func AddressInUse(t testing.TB) string {
	t.Helper()
	first, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	_, err = net.Listen("tcp", first.Addr().String())
	return cause(t, err)
}

func cause(t testing.TB, err error) string {
	t.Helper()
	errno, ok := errors.AsType[syscall.Errno](err)
	if !ok {
		t.Fatalf("got %v, want an error of the system", err)
	}
	return errno.Error()
}
