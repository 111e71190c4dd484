package siblings

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/cluster"
)

// This file answers the questions that `lockstep run` has about a sibling before and after its own coordinator runs.

// deletedFile is the file in a data directory that lists the identities of deleted jobs, one on each line.
const deletedFile = "deleted-jobs"

// RecordDeletion records that a job has been deleted from the coordinator with the given data directory. The siblings'
// copies of the job are then not needed either. `lockstep tune`, for example, deletes every trial once it has its result.
func RecordDeletion(dataDir string, j *cluster.Job) error {
	file, err := os.OpenFile(filepath.Join(dataDir, deletedFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, j.Identity())
	return errors.Join(err, file.Close())
}

// Deleted returns the identities of the jobs that have been deleted from the coordinator with the given data directory.
func Deleted(dataDir string) []string {
	deleted, _ := os.ReadFile(filepath.Join(dataDir, deletedFile)) // Ignore the error: the file exists only after a deletion.
	return strings.Fields(string(deleted))
}

// progress returns how far a stopped coordinator has come with each job, in steps by the job's identity. A job that was
// deleted, or was handed over to a further job, counts as complete.
func progress(dataDir string, onlyFinished bool) (map[string]int64, error) {
	steps := map[string]int64{}
	jobs, err := Read(dataDir)
	for _, j := range jobs {
		if id := j.Identity(); j.Followed {
			steps[id] = math.MaxInt64
		} else if j.Phase == cluster.Succeeded || !onlyFinished {
			steps[id] = max(steps[id], j.SavedSteps())
		}
	}

	for _, id := range Deleted(dataDir) {
		steps[id] = math.MaxInt64
	}
	return steps, err
}

// Compare implements coordinator.Sibling.Compare.
func (s Sibling) Compare(dataDir string, onlyFinished bool) (repeated, missing int, err error) {
	own, err := progress(dataDir, onlyFinished)
	if err != nil {
		return 0, 0, err
	}

	jobs, err := Read(s.DataDir)
	isNewest := true
	for _, j := range slices.Backward(jobs) {
		if j.Followed {
			continue
		}
		saved := j.SavedSteps()
		reached, isKnown := own[j.Identity()]

		// A model that its client has received is not needed again, nor is an earlier trial of a search. The newest job
		// always counts, because a launch that has not repeated it was doing something else, such as another point of a
		// sweep with the same first stage.
		switch {
		case s.offers(j) && isKnown && reached >= saved:
			repeated++
		case saved > 0 && (isNewest || !j.Call.Collected && j.Search == ""):
			missing++
		}
		isNewest = isNewest && saved == 0
	}
	return repeated, missing, err
}
