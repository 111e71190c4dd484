package checkpoint

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// partial is the suffix of files that are still being written.
const partial = ".partial"

// replaceFile replaces a file atomically: whenever the machine stops, path has either all
// of the old content or all of the new one. After an error the old content is unchanged
// and no other file remains.
func replaceFile(path string, write func(io.Writer) error) (err error) {
	f, err := os.OpenFile(path+partial, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			f.Close() // its error would follow from err, and a second Close has no effect
			if rm := os.Remove(path + partial); rm != nil && !errors.Is(rm, os.ErrNotExist) {
				err = errors.Join(err, rm)
			}
		}
	}()
	if err := write(f); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := os.Rename(path+partial, path); err != nil {
		return err
	}
	return machine.SyncDir(filepath.Dir(path))
}
