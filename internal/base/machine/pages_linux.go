package machine

import (
	"strings"

	"golang.org/x/sys/unix"
)

func adviseLargePages(address, bytes uintptr) {
	// MADV_COLLAPSE creates huge pages even if the administrator has turned them off, so obey that setting here.
	if largePagesOffBelow("/") {
		return
	}
	if _, _, errno := unix.Syscall(unix.SYS_MADVISE, address, bytes, unix.MADV_HUGEPAGE); errno == 0 {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, address, bytes, unix.MADV_COLLAPSE)
	}
}

// largePagesOffBelow reports whether transparent huge pages are turned off. It reads /sys under the given root directory.
// Since Linux 6.8, each page size has a setting of its own, which by default inherits the general one.
func largePagesOffBelow(root string) bool {
	const dir = "sys/kernel/mm/transparent_hugepage"
	setting := read(root, dir, "hugepages-2048kB/enabled")
	if setting == "" || strings.Contains(setting, "[inherit]") {
		setting = read(root, dir, "enabled")
	}
	return strings.Contains(setting, "[never]")
}
