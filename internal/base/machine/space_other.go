//go:build !(linux || darwin || freebsd || windows)

package machine

// diskSpace returns zeros, because the disk space is unknown on this system.
func diskSpace(string) (free, total int64) { return 0, 0 }
