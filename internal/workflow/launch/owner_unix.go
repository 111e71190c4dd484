//go:build unix

package launch

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// checkOwner returns errForeign unless the given file in dir belongs to the current user.
//
// The names of a launch's files are predictable. In a folder such as /tmp, another user could otherwise plant an
// invitation file and lure a worker into their own cluster.
func checkOwner(dir string, info fs.FileInfo) error {
	owner := info.Sys().(*syscall.Stat_t).Uid
	if int(owner) == os.Getuid() {
		return nil
	}

	// A network file system can map the current user to a different id. Create a file to find out which id that is.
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
