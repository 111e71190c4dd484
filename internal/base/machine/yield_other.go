//go:build !linux

package machine

// Yield does nothing on this system. On Linux it gives the CPU to another waiting thread.
func Yield() {}
