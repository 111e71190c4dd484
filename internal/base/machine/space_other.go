//go:build !(linux || darwin || freebsd || windows)

package machine

// diskSpace returns zeros: the space is unknown.
func diskSpace(string) (free, total int64) { return 0, 0 }
