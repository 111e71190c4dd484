package launchenv

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Claim detects that several tasks of one launch train the same job. It records in dir that this task trains the job,
// until release is called. If another task has already claimed the job, Claim returns that task's rank, and otherwise
// -1. Tasks see each other's claims only if they share dir.
//
// Checking the rank alone would not be enough, because people also use launchers to start independent trainings. Claim
// ignores errors, because its result is used only for a warning.
func (t Task) Claim(dir, job string) (other int, release func()) {
	path := filepath.Join(dir, fmt.Sprintf("claim-%.16x", sha256.Sum256([]byte(t.Launch+"\n"+job))))
	if os.MkdirAll(dir, 0o700) != nil {
		return -1, func() {}
	}

	// The claim is a symbolic link whose target is the rank. Creating a symbolic link fails if the name exists, and is
	// atomic even on NFS.
	if os.Symlink(strconv.Itoa(t.Rank), path) != nil {
		holder, _ := os.Readlink(path)
		if rank, err := strconv.Atoi(holder); err == nil && rank != t.Rank {
			return rank, func() {}
		}
	}
	return -1, func() { _ = os.Remove(path) }
}
