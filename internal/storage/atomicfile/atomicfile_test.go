package atomicfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriteIsAllOrNothing(t *testing.T) {
	via := func(path string, write func(io.Writer) error) error {
		tmp, err := os.CreateTemp(filepath.Dir(path), "tmp-*")
		if err != nil {
			return err
		}
		return WriteVia(tmp, path, write)
	}
	for name, replace := range map[string]func(string, func(io.Writer) error) error{"Write": Write, "WriteUnsynced": WriteUnsynced, "WriteVia": via} {
		path := filepath.Join(t.TempDir(), "file")
		expect := func(want string) {
			t.Helper()
			got, _ := os.ReadFile(path)
			if files, _ := os.ReadDir(filepath.Dir(path)); string(got) != want || len(files) != 1 {
				t.Errorf("%s: got %q and files %v, want only %q", name, got, files, want)
			}
		}
		if err := replace(path, Bytes([]byte("old"))); err != nil {
			t.Fatal(err)
		}
		err := replace(path, func(w io.Writer) error { return errors.Join(Bytes([]byte("ha"))(w), io.ErrShortWrite) })
		if !errors.Is(err, io.ErrShortWrite) {
			t.Errorf("%s: got %v, want the error of the write function", name, err)
		}
		expect("old")
		if err := replace(path, Bytes([]byte("new"))); err != nil {
			t.Fatal(err)
		}
		expect("new")
	}
}

// A directory in the file's place makes renaming fail on every system, as a reader does on Windows.
func TestRenameWaitsForABusyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := filepath.Join(t.TempDir(), "new"), t.TempDir()
		if err := os.WriteFile(from, []byte("new"), 0o600); err != nil {
			t.Fatal(err)
		}
		if renameBusy(from, to) == nil {
			t.Error("no error although the file stays busy")
		}
		time.AfterFunc(busyTimeout/2, func() { os.Remove(to) })
		err := renameBusy(from, to)
		if text, _ := os.ReadFile(to); err != nil || string(text) != "new" {
			t.Errorf("got %q, %v", text, err)
		}
	})
}
