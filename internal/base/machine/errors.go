package machine

import (
	"errors"
	"syscall"
)

// ErrorKind is a cause of failure for which the systems have different error codes. On Windows the package
// syscall defines names such as ENOSPC too, but no call returns them.
type ErrorKind int

// These are the kinds that callers react to.
const (
	OtherError   ErrorKind = iota
	DiskFull               // or the user's quota is used up
	TooManyLinks           // to one file: ext4 allows 65,000, and NTFS 1,024
	Unreadable             // the disk has lost the data
	FileBusy               // on Windows: the file may be open elsewhere, which prevents renaming and deleting it
	InvalidName            // on Windows: no file can have that name, as with * or ? in it
)

// KindOf returns the kind of an error of the system, which may be wrapped.
func KindOf(err error) ErrorKind {
	code, _ := errors.AsType[syscall.Errno](err)
	switch code {
	case syscall.ENOSPC, syscall.EDQUOT:
		return DiskFull
	case syscall.EMLINK:
		return TooManyLinks
	case syscall.EIO:
		return Unreadable
	}
	return nativeKind(code)
}
