//go:build !linux && !darwin && !windows

package machine

// systemLimit returns 0, because the amount of memory is unknown on this system.
func systemLimit() int64 { return 0 }
