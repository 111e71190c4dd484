//go:build unix

package launch

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// checkOwner returns errForeign unless a file in dir is this user's. Names are predictable, so in a folder that others
// can write to, such as /tmp, they could otherwise lure a worker into a cluster of their own.
func checkOwner(dir string, info fs.FileInfo) error {
	owner := info.Sys().(*syscall.Stat_t).Uid
	if int(owner) == os.Getuid() {
		return nil
	}

	// Network file systems can map users to other ids. A new file shows the id that this user has there.
	if probe, err := os.CreateTemp(dir, filePrefix+"probe-"); err == nil {
		defer os.Remove(probe.Name())
		defer probe.Close()
		if own, err := probe.Stat(); err == nil && own.Sys().(*syscall.Stat_t).Uid == owner {
			return nil
		}
	}
	return fmt.Errorf("%s %w", filepath.Join(dir, info.Name()), errForeign)
}

func othersCanRead(info fs.FileInfo) bool { return info.Mode()&0o044 != 0 }
