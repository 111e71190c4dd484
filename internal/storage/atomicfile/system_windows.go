package atomicfile

import (
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/windows"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// openShared is like os.Open, but passes FILE_SHARE_DELETE so that others can rename or delete the open file.
func openShared(path string) (*os.File, error) {
	name, err := windows.UTF16PtrFromString(path)
	var handle windows.Handle
	if err == nil {
		const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
		handle, err = windows.CreateFile(name, windows.GENERIC_READ, share, nil, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS, 0)
	}
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(handle), path), nil
}

// rename is like os.Rename, but follows Unix semantics as closely as Windows allows.
func rename(from, to string) error {
	err := os.Rename(from, to)
	if machine.KindOf(err) != machine.FileBusy {
		return err
	}
	if info, _ := os.Lstat(to); info != nil && info.IsDir() {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: syscall.EEXIST}
	}
	if filepath.Dir(from) != filepath.Dir(to) {
		return err
	}

	// os.Root renames with POSIX semantics. NTFS can then replace a file that is still open, provided that its readers
	// used openShared.
	if dir, _ := os.OpenRoot(filepath.Dir(to)); dir != nil {
		defer dir.Close()
		if dir.Rename(filepath.Base(from), filepath.Base(to)) == nil {
			return nil
		}
	}
	return err
}
