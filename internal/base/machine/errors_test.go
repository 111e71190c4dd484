package machine

import (
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"syscall"
	"testing"
)

func TestKindOf(t *testing.T) {
	_, missing := os.Open("missing")
	kinds := map[error]ErrorKind{nil: OtherError, missing: OtherError, syscall.ENOSPC: DiskFull, syscall.EIO: Unreadable}
	if runtime.GOOS == "windows" { // the numbers of winerror.h
		kinds[syscall.Errno(112)] = DiskFull
		kinds[syscall.Errno(23)] = Unreadable
		kinds[syscall.Errno(32)] = FileBusy
		kinds[syscall.Errno(123)] = InvalidName
	} else {
		kinds[syscall.EACCES] = OtherError
	}
	for err, want := range kinds {
		if got := KindOf(fmt.Errorf("saving: %w", &fs.PathError{Op: "write", Path: "a", Err: err})); got != want {
			t.Errorf("%v: kind %d, want %d", err, got, want)
		}
	}
}
