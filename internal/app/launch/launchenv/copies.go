package launchenv

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
)

// Claim records in dir that this task trains a job, until release is called. If another task of the same launch has
// claimed that job already, it returns that task's rank, and otherwise -1. Tasks see each other only if they share dir.
//
// People also use launchers to start independent trainings, so a rank above 0 does not prove that work is wasted. Two
// tasks with the same job do. A claim only leads to a warning, so it ignores errors.
func (t Task) Claim(dir, job string) (other int, release func()) {
	path := filepath.Join(dir, fmt.Sprintf("claim-%.16x", sha256.Sum256([]byte(t.Launch+"\n"+job))))
	if os.MkdirAll(dir, 0o700) != nil {
		return -1, func() {}
	}

	// Creating a link fails if the name exists, and sets the rank in the same atomic step, also on NFS.
	if os.Symlink(strconv.Itoa(t.Rank), path) != nil {
		holder, _ := os.Readlink(path)
		if rank, err := strconv.Atoi(holder); err == nil && rank != t.Rank {
			return rank, func() {}
		}
	}
	return -1, func() { _ = os.Remove(path) }
}
