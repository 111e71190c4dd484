//go:build !linux

package machine

// Yield does nothing: only on Linux does it let another thread run.
func Yield() {}
