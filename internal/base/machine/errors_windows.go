package machine

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// nativeKind classifies the Windows error codes that have no POSIX name.
func nativeKind(code syscall.Errno) ErrorKind {
	switch code {
	case windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED:
		return DiskFull
	case windows.ERROR_CRC, windows.ERROR_IO_DEVICE, windows.ERROR_FILE_CORRUPT:
		return Unreadable
	case windows.ERROR_SHARING_VIOLATION, windows.ERROR_DELETE_PENDING,
		windows.ERROR_ACCESS_DENIED: // Also returned for replacing an open file, or opening a file that is being deleted.
		return FileBusy
	case windows.ERROR_INVALID_NAME:
		return InvalidName
	}
	return OtherError
}
