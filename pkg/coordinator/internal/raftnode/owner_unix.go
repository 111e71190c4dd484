//go:build unix

package raftnode

import (
	"os"
	"syscall"
)

// ownedByOther reports whether a file is owned by a user other than the one running this process.
func ownedByOther(file os.FileInfo) bool {
	s, ok := file.Sys().(*syscall.Stat_t)
	return ok && int(s.Uid) != os.Geteuid()
}
