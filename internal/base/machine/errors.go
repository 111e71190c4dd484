package machine

import (
	"errors"
	"syscall"
)

// ErrorKind is a portable classification of system errors, whose codes differ between operating systems. Comparing with
// syscall.ENOSPC and the like is not enough: these constants exist on Windows too, but no system call returns them
// there.
type ErrorKind int

// These are the kinds that callers react to.
const (
	OtherError  ErrorKind = iota
	DiskFull              // The disk is full, or the user's quota is used up.
	Unreadable            // The disk has lost the data.
	FileBusy              // Windows only: the file may be open elsewhere, which prevents renaming and deleting it.
	InvalidName           // Windows only: the file name is not allowed, for example because it contains * or ?.
)

// KindOf classifies a system error, which may be wrapped.
func KindOf(err error) ErrorKind {
	code, _ := errors.AsType[syscall.Errno](err)
	switch code {
	case syscall.ENOSPC, syscall.EDQUOT:
		return DiskFull
	case syscall.EIO:
		return Unreadable
	}
	return nativeKind(code)
}
