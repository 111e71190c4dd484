//go:build !windows

package filelock

import (
	"io"

	"github.com/gofrs/flock"
)

// excludeReleases has nothing to add: earlier releases call flock(2) too.
func excludeReleases(lock *flock.Flock) (io.Closer, error) { return lock, nil }
