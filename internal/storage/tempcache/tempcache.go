// Package tempcache gives downloads a place when the user has no writable home, as in many containers.
//
// The place is a private folder in the temporary directory. Its name is fixed, so that all processes of a
// user find the same files. The system removes it together with other temporary files.
package tempcache

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/lockstep-ml/lockstep/internal/base/child"
)

// Dir returns the path of the temporary cache with the given name.
func Dir(name string) (string, error) {
	root := filepath.Join(child.SharedTempDir(), fmt.Sprint("lockstep-downloads-", os.Geteuid()))
	err := os.Mkdir(root, 0o700)
	if errors.Is(err, fs.ErrExist) {
		// Anybody could have created a folder of this name, and could then replace the data in it.
		err = checkPrivate(root)
	}
	if err != nil {
		return "", fmt.Errorf("there is no writable home, and no temporary folder to replace it: %w; set HOME or TMPDIR to a folder of your own", err)
	}
	return filepath.Join(root, name), nil
}
