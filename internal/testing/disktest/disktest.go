// Package disktest damages the data directories of coordinators and workers, for tests. It changes single
// bytes of uploads, checkpoints and models in place, as a failing disk does: names and lengths stay,
// so only a checksum reveals the damage. It reads each file into memory.
package disktest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// Files returns the uploads, checkpoints and models in a data directory.
func Files(dir string) (all []string) {
	for _, pattern := range []string{"sent/files/*", "checkpoints/*/*.safetensors", "models/*.safetensors"} {
		found, _ := filepath.Glob(filepath.Join(dir, pattern)) // the patterns are valid
		all = append(all, found...)
	}
	return all
}

// Corrupt changes a byte in each of the Files. The process that owns them may be running.
func Corrupt(t *testing.T, dir string) {
	t.Helper()
	for _, path := range Files(dir) {
		if err := corrupt(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Error(err)
		}
	}
}

func corrupt(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(f)
	if at := len(text) - 2; err == nil && at >= 0 {
		_, err = f.WriteAt([]byte{text[at] + 1}, int64(at))
	}
	return errors.Join(err, f.Close())
}
