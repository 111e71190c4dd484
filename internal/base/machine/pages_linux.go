package machine

import "golang.org/x/sys/unix"

func adviseLargePages(address, bytes uintptr) {
	if _, _, errno := unix.Syscall(unix.SYS_MADVISE, address, bytes, unix.MADV_HUGEPAGE); errno == 0 {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, bytes, unix.MADV_COLLAPSE)
	}
}
