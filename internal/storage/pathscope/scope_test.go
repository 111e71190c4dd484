package pathscope

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// write creates a file and its folders.
func write(t *testing.T, path string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// Windows refuses such names instead of not finding them.
func TestAPatternIsAnAbsentFile(t *testing.T) {
	dir := t.TempDir()
	for _, s := range []*Scope{nil, Below(dir)} {
		for _, name := range []string{"*.csv", "part-?/a.csv"} {
			if _, err := s.Stat(filepath.Join(dir, name)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// Only files below an allowed directory can be read, whichever way a job names them.
func TestWithin(t *testing.T) {
	dir := t.TempDir()
	data, secret := filepath.Join(dir, "data"), filepath.Join(dir, "secret", "s")
	write(t, filepath.Join(data, "a", "x.csv"))
	write(t, secret)
	tier.Symlink(t, secret, filepath.Join(data, "out"))
	tier.Symlink(t, filepath.Join("..", "secret"), filepath.Join(data, "folder"))
	tier.Symlink(t, filepath.Join("a", "x.csv"), filepath.Join(data, "in"))
	s, err := Within([]string{data + "/"})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name    string
		allowed bool
	}{
		{"a/x.csv", true}, {"a/../a/x.csv", true}, {filepath.Join(data, "a", "x.csv"), true}, {"in", true}, {".", true},
		{"../secret/s", false}, {secret, false}, {"out", false}, {"folder/s", false}, {"folder", false}, {data + "2", false}, {dir, false},
	} {
		path := s.Path(data, c.name)
		f, err := s.Open(path)
		if c.allowed != (err == nil) || !c.allowed && !errors.Is(err, ErrOutside) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err == nil {
			f.Close()
		}
	}
	if _, err := s.Stat(s.Path(data, "none")); !errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrOutside) {
		t.Errorf("a missing file: %v", err)
	}
	files, done, err := s.Folder(s.Path(data, "."))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := fs.Stat(files, "a/x.csv"); err != nil {
		t.Error(err)
	}
	if _, err := fs.ReadFile(files, "out"); err == nil {
		t.Error("a link in a folder leads out")
	}
	if err := done(); err != nil {
		t.Error(err)
	}
}

// Sent files have the names that they have on the machine that sent them, and no name leads
// out of their folder.
func TestBelow(t *testing.T) {
	top := filepath.Join(t.TempDir(), "top")
	write(t, filepath.Join(top, "home", "me", "t.csv"))
	write(t, filepath.Join(top, "mnt", "u.csv"))
	write(t, filepath.Join(filepath.Dir(top), "secret"))
	s := Below(top)
	for name, there := range map[string]bool{"t.csv": true, "../../mnt/u.csv": true, "/mnt/u.csv": true, "../../../../mnt/u.csv": true,
		"../../../secret": false, "/../secret": false, top + "/mnt/u.csv": false} {
		if _, err := s.Stat(s.Path("/home/me", name)); there != (err == nil) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNoLimits(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x")
	write(t, file)
	s, err := Within(nil)
	if err != nil || s != nil {
		t.Fatal(s, err)
	}
	if _, err := s.Stat(s.Path("/nowhere", file)); err != nil {
		t.Error(err)
	}
	if _, err := Within([]string{"data"}); err == nil {
		t.Error("a relative directory is accepted")
	}
}
