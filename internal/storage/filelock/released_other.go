//go:build !windows

package filelock

import (
	"io"

	"github.com/gofrs/flock"
)

// excludeOlderReleases returns the lock unchanged. Earlier lockstep releases also use flock(2), so the lock already
// excludes them.
func excludeOlderReleases(lock *flock.Flock) (io.Closer, error) { return lock, nil }
