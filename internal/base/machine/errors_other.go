//go:build !windows

package machine

import "syscall"

func nativeKind(syscall.Errno) ErrorKind { return OtherError }
