//go:build !linux

package machine

// adviseLargePages does nothing: the system decides.
func adviseLargePages(_, _ uintptr) {}
