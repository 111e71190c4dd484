//go:build !linux && !darwin && !windows

package machine

// systemLimit returns 0: the memory is unknown.
func systemLimit() int64 { return 0 }
