package blobstore

import "syscall"

// inodes returns the number of free inodes and the total number of inodes on the file system that holds dir. It returns
// zeros if the file system has no fixed number of inodes.
func inodes(dir string) (free, total int64) {
	var s syscall.Statfs_t
	if syscall.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return int64(s.Ffree), int64(s.Files)
}
