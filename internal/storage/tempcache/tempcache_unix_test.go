//go:build unix

package tempcache

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestWritable(t *testing.T) {
	dir := t.TempDir()
	file, locked := filepath.Join(dir, "file"), filepath.Join(dir, "locked")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Mkdir(locked, 0o500)); err != nil {
		t.Fatal(err)
	}

	for path, want := range map[string]bool{
		dir:                           true,
		filepath.Join(dir, "new/sub"): true,
		filepath.Join(file, "sub"):    false,
		filepath.Join(locked, "sub"):  os.Geteuid() == 0,
	} {
		if got := Writable(path); got != want {
			t.Errorf("Writable(%s) is %v", path, got)
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "new")); err == nil {
		t.Error("Writable has created a folder")
	}
}

func TestDirIsStable(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	first, err := Dir("data")
	if err != nil {
		t.Fatal(err)
	}
	if second, err := Dir("data"); err != nil || second != first {
		t.Errorf("got %s, and then %s, %v", first, second, err)
	}
}

func TestDirRefusesAFolderThatOthersControl(t *testing.T) {
	changes := map[string]func(root string) error{
		"writable by all": func(root string) error { return os.Chmod(root, 0o777) },
		"a link":          func(root string) error { return errors.Join(os.Remove(root), os.Symlink(t.TempDir(), root)) },
	}
	if os.Geteuid() == 0 {
		changes["of another user"] = func(root string) error { return os.Chown(root, 1, 1) }
	}

	for name, change := range changes {
		t.Setenv("TMPDIR", t.TempDir())
		dir, err := Dir("data")
		if err != nil {
			t.Fatal(err)
		}
		if err := change(filepath.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		if _, err := Dir("data"); err == nil {
			t.Errorf("a folder that is %s was accepted", name)
		}
	}
}
