//go:build !linux

package blobstore

// inodes returns zeros, which means no limit. Outside Linux, the common file systems allocate inodes on demand.
func inodes(string) (free, total int64) { return 0, 0 }
