//go:build unix

package outfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
)

func TestModesOfOutputs(t *testing.T) {
	writers := map[string]func(string, func(io.Writer) error) error{"Replace": Replace, "ReplacePrivate": ReplacePrivate, "Write": atomicfile.Write}
	defer syscall.Umask(syscall.Umask(0))

	for _, c := range []struct {
		writer    string
		umask     int
		old, want os.FileMode // old is 0 if there is no file yet
	}{
		{"Replace", 0o077, 0, 0o600},
		{"Replace", 0o022, 0, 0o644},
		{"Replace", 0o002, 0, 0o664},
		{"Replace", 0o022, 0o600, 0o600},
		{"Replace", 0o077, 0o640, 0o640},
		{"ReplacePrivate", 0o022, 0, 0o600},
		{"ReplacePrivate", 0o022, 0o644, 0o600},
		{"Write", 0o077, 0, 0o600},
		{"Write", 0o002, 0, 0o664},
		{"Write", 0o022, 0o600, 0o600},
	} {
		syscall.Umask(c.umask)
		path := filepath.Join(t.TempDir(), "out")
		if c.old != 0 {
			if err := errors.Join(os.WriteFile(path, nil, c.old), os.Chmod(path, c.old)); err != nil {
				t.Fatal(err)
			}
		}

		err := writers[c.writer](path, func(w io.Writer) error {
			info, err := w.(*os.File).Stat()
			if err == nil && info.Mode()&^c.want != 0 {
				t.Errorf("%s with umask %03o over %v: the temporary file has mode %v", c.writer, c.umask, c.old, info.Mode())
			}
			return err
		})
		info, absent := os.Stat(path)
		if err := errors.Join(err, absent); err != nil {
			t.Fatal(err)
		}
		if info.Mode() != c.want {
			t.Errorf("%s with umask %03o over %v: mode %v, want %v", c.writer, c.umask, c.old, info.Mode(), c.want)
		}
	}
}
