//go:build !windows

package machine

import (
	"errors"
	"os"
)

// SyncDir makes sure that the names in a directory survive a power failure.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
