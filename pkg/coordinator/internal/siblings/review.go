package siblings

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/filestore"
)

// This file answers the questions that `lockstep run` has about a sibling before and after its own coordinator runs.

// deletedFile is the file in a data directory that has one line for each deleted job, with its training and its saved steps.
const deletedFile = "deleted-jobs"

// RecordDeletion records how far a job had come when it was deleted from the coordinator with the given data directory,
// so that it still counts as progress. `lockstep tune`, for example, deletes every trial once it has its result.
//
// A deletion does not mean that the user has given up the training, because commands and the coordinator delete jobs too.
// A sibling that has come further therefore keeps its copy.
func RecordDeletion(dataDir string, j *cluster.Job) error {
	file, err := os.OpenFile(filepath.Join(dataDir, deletedFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(file, trainingOf(j), j.SavedSteps())
	return errors.Join(err, file.Close())
}

// Deleted returns one line for each job that has been deleted from the coordinator with the given data directory.
func Deleted(dataDir string) []string {
	deleted, _ := os.ReadFile(filepath.Join(dataDir, deletedFile)) // Ignore the error: the file exists only after a deletion.
	return slices.Collect(strings.Lines(string(deleted)))
}

// trainingOf returns a word that is equal for two jobs if they take the same steps. Callbacks may end a job early, so a
// job with callbacks is another training than the same job without them.
func trainingOf(j *cluster.Job) string { return fmt.Sprintf("%s/%t", j.Identity(), j.Supervised) }

// Progress implements coordinator.Progress.
func Progress(dataDir string, onlyFinished bool) (map[string]int64, error) {
	steps := map[string]int64{}
	jobs, err := Read(dataDir)
	for _, j := range jobs {
		// A job has also done its part if a further job continues it, or if its search has stopped it.
		if !onlyFinished || j.Phase == cluster.Succeeded || j.Followed || j.Search != "" {
			training := trainingOf(j)
			steps[training] = max(steps[training], j.SavedSteps())
		}
	}

	for _, line := range Deleted(dataDir) {
		var training string
		var saved int64
		_, _ = fmt.Sscan(line, &training, &saved) // Ignore the error: an incomplete line counts as less progress.
		steps[training] = max(steps[training], saved)
	}
	return steps, err
}

// Compare implements coordinator.Sibling.Compare.
func (s Sibling) Compare(progress map[string]int64) (reached, ahead int, err error) {
	jobs, err := Read(s.DataDir)
	for _, j := range jobs {
		continues := func(next *cluster.Job) bool { return next.Follows.Job == j.ID && next.SavedSteps() > 0 }
		switch saved := s.withWorkerCheckpoint(j).SavedSteps(); {
		case saved == 0:
		case j.Followed && slices.ContainsFunc(jobs, continues): // A later job holds the training's progress.
		case j.Archived: // An archived job has lost its data manifests, so no training is known to be the same.
			ahead++
		case s.offers(j) && progress[trainingOf(j)] >= saved:
			reached++
		default:
			ahead++
		}
	}
	return reached, ahead, err
}

// DataCopies implements coordinator.Sibling.DataCopies.
func (s Sibling) DataCopies() []string {
	// Most siblings have lost their copies to an earlier launch already, so do not read their jobs.
	if len(filestore.DisposableIn(s.DataDir, nil)) == 0 {
		return nil
	}
	jobs, err := Read(s.DataDir)
	if err != nil {
		return nil
	}

	keep := map[string]bool{}
	for _, j := range jobs {
		for _, b := range append(j.Blobs(), j.Texts.Blobs()...) {
			keep[b.SHA256] = true
		}
	}
	return filestore.DisposableIn(s.DataDir, keep)
}
