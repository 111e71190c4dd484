//go:build !linux

package machine

// adviseLargePages does nothing outside Linux, where the choice of page size is left to the operating system.
func adviseLargePages(_, _ uintptr) {}
