//go:build unix

package outfile

import (
	"os"
	"syscall"
)

// keepOwner gives the new file the group and owner of the file that it replaces, as far as the current user is
// permitted to.
func keepOwner(f *os.File, old os.FileInfo) {
	if s, ok := old.Sys().(*syscall.Stat_t); ok {
		_ = f.Chown(-1, int(s.Gid))
		_ = f.Chown(int(s.Uid), -1)
	}
}
