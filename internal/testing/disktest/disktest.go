// Package disktest lets tests corrupt the data directories of coordinators and workers. It changes single bytes of
// uploads, checkpoints and models in place, as a failing disk does. File names and sizes do not change, so only a
// checksum reveals the damage. Each file is read into memory.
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
		found, _ := filepath.Glob(filepath.Join(dir, pattern)) // Glob fails only for malformed patterns.
		all = append(all, found...)
	}
	return all
}

// Corrupt changes one byte in every file that [Files] returns for dir. The process that owns the files may be running.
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
