//go:build unix

package tempcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Writable reports whether this process can write to a directory, or could create it. It does not change anything on
// disk.
func Writable(dir string) bool {
	err := unix.Access(dir, unix.W_OK|unix.X_OK)
	if parent := filepath.Dir(dir); errors.Is(err, fs.ErrNotExist) && parent != dir {
		return Writable(parent)
	}
	return err == nil
}

// checkPrivate returns an error unless dir is a real directory, not a symbolic link, to which only the current user can
// write.
func checkPrivate(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}

	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) != os.Geteuid() || !info.IsDir() || info.Mode().Perm()&0o022 != 0 {
		return fmt.Errorf("%s is not a private folder: it must belong to you, and others must not be able to write to it", dir)
	}
	return nil
}
