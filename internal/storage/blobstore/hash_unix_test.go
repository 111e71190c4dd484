//go:build unix

package blobstore

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// Files are read at the same time, on several cores: the second of two pipes gets its text before
// the first one.
func TestReadTogether(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	first, second := filepath.Join(t.TempDir(), "1"), filepath.Join(t.TempDir(), "2")
	if err := errors.Join(syscall.Mkfifo(first, 0o600), syscall.Mkfifo(second, 0o600)); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(time.Minute, func() {
		t.Error("the files are read one after the other")
		_ = os.WriteFile(first, nil, 0) // ends the wait for it
	})
	defer late.Stop()
	written := make(chan error, 1)
	go func() {
		written <- errors.Join(os.WriteFile(second, []byte("b"), 0), os.WriteFile(first, []byte("aa"), 0))
	}()
	read := int64(0)
	files, err := HashFiles(t.Context(), []string{first, second}, func(done, _ int64) { read = done })
	if err != nil || files[0].Size != 2 || files[1].Size != 1 || read != 3 {
		t.Errorf("%v, %d bytes, %v", files, read, err)
	}
	if err := <-written; err != nil {
		t.Error(err)
	}
}
