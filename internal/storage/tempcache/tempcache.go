// Package tempcache provides a directory for downloads when the user has no writable home directory, as in many
// containers.
//
// It uses a private directory inside the system's temporary directory. The name is fixed, so all processes of a user
// find the same files. The system deletes it along with other temporary files.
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
		return "", fmt.Errorf("neither the home folder nor a temporary folder can hold lockstep's cache: %w; set HOME or TMPDIR to a folder of your own", err)
	}
	return filepath.Join(root, name), nil
}
