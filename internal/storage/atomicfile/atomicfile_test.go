package atomicfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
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

// written returns the path of a new file with a text.
func written(t *testing.T, dir, text string) string {
	t.Helper()
	path := filepath.Join(dir, text)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRenameWaitsForAReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		from, to := written(t, dir, "new"), written(t, dir, "old")
		reader, err := os.Open(to)
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		if runtime.GOOS == "windows" && Rename(from, to) == nil {
			t.Error("no error although the file stays open")
		}

		time.AfterFunc(busyTimeout/2, func() { reader.Close() })
		err = Rename(from, to)
		if text, _ := os.ReadFile(to); err != nil || string(text) != "new" {
			t.Errorf("got %q, %v", text, err)
		}
	})
}

func TestRenameRefusesADirectoryAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		if err := Rename(t.TempDir(), t.TempDir()); !errors.Is(err, fs.ErrExist) || time.Since(began) > 0 {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
}

func TestAReaderOfOpenHindersNobody(t *testing.T) {
	for name, change := range map[string]func(path string) error{
		"delete":  os.Remove,
		"rename":  func(path string) error { return Rename(path, path+".moved") },
		"replace": func(path string) error { return Write(path, Bytes([]byte("new"))) },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "replace" {
				tier.WineLacks(t, "FILE_RENAME_POSIX_SEMANTICS, with which NTFS replaces an open file")
			}
			path := written(t, t.TempDir(), "old")
			reader, err := Open(path)
			if err != nil {
				t.Fatal(err)
			}
			defer reader.Close()
			if err := change(path); err != nil {
				t.Error(err)
			}
			if text, err := io.ReadAll(reader); err != nil || string(text) != "old" {
				t.Errorf("the reader got %q, %v", text, err)
			}
		})
	}
}
