//go:build unix

package outfile

import (
	"os"
	"syscall"
)

// keepOwner gives f the group and the owner of old, as far as this user may.
func keepOwner(f *os.File, old os.FileInfo) {
	if s, ok := old.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(-1, int(s.Gid))
		_ = f.Chown(int(s.Uid), -1)
	}
}
