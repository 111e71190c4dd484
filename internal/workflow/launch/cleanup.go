package launch

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
)

// This file holds all code that deletes anything that another launch has left. It keeps one invariant:
//
//	A launch deletes another launch's checkpoint or model only when it has come at least as far
//	in the same training. Everything else stays until the user deletes its folder.
//
// Two jobs are the same training if they have the same name, settings and data. Neither the way in which a job has ended
// nor its age matters. removeSuperseded enforces the invariant, and removeDataCopies touches no checkpoint or model.
// removeAbandonedScratch deletes the checkpoints of a killed worker only after their state folder is gone.

// closeState ends the launch's use of the state folders, after its coordinator has stopped. It deletes the launch's own
// folder unless keep is set.
func (f *first) closeState(keep, succeeded bool) {
	keep = keep || hasSeeds(f.state.path)
	f.removeSuperseded(keep, succeeded)

	// Release the lease only now. Two launches that end together then cannot delete each other's folders.
	_ = f.state.lease.Close() // Ignore the error: at worst, the folder is not deleted.
	if keep {
		f.log.Printf("%s keeps the state, from which the same command continues; delete it to start from the beginning", f.state.path)
	} else if err := os.RemoveAll(f.state.path); err != nil {
		f.log.Printf("warning: could not remove the state of the cluster: %v", err)
	}
}

// isAbandoned reports whether no other launch is using a state folder, or will return to it.
func (c Config) isAbandoned(state string, queue slurmQueue) bool {
	if !hasEnded(state, presumedDead) {
		return false
	}
	if job := jobOf(state); job != c.Task.Job {
		if queued, known := queue.has(job); known {
			return !queued
		}
	}
	return hasEnded(state, certainlyDead)
}

// removeSuperseded deletes the folders of other launches in which nothing is ahead of this launch. keep says whether
// this launch's own folder stays. If it does not, the launch's unfinished jobs vanish, and so replace nothing.
func (f *first) removeSuperseded(keep, succeeded bool) {
	progress, err := coordinator.Progress(filepath.Join(f.state.path, coordinatorDir), !keep)
	if err != nil {
		return // This launch has not started its coordinator.
	}

	predecessors, queue := f.predecessors(), newSlurmQueue()
	for _, sibling := range f.siblings(f.state.path) {
		path := filepath.Dir(sibling.DataDir)
		if !f.isAbandoned(path, queue) {
			continue
		}

		reached, ahead, err := sibling.Compare(progress)
		followsIt := succeeded && slices.Contains(predecessors, path)
		// A launch that fails before its first checkpoint leaves a folder too, once for every attempt.
		retriesIt := strings.HasPrefix(filepath.Base(path), f.statePrefix()) && !hasSeeds(path)

		switch {
		case err != nil: // The other launch has not started its coordinator, or ours has already warned about the folder.
		case !hasEnded(path, presumedDead): // The other launch was only just starting, and had no lease yet.
		case ahead > 0: // This case enforces the invariant.
			if followsIt {
				f.log.Printf("%s keeps a checkpoint or a finished model that this launch has not replaced; delete that folder if you no longer need it", path)
			}
		case reached > 0 || followsIt || retriesIt: // Leave the empty folders of other commands alone.
			removeInvitation(f.Dir, path)
			if err := os.RemoveAll(path); err != nil {
				f.log.Printf("warning: could not remove the state of an earlier launch: %v", err)
			}
		}
	}
}

// removeDataCopies deletes the uploads and shards of the launches that have ended. This launch stores its own data, so
// without this a training would need twice the disk space to continue.
func (f *first) removeDataCopies() {
	queue := newSlurmQueue()
	for _, sibling := range f.siblings(f.state.path) {
		path := filepath.Dir(sibling.DataDir)
		if !hasEnded(path, presumedDead) {
			continue
		}

		// A silent launch may only be suspended, and still need its data. That does not matter if this launch repeats it.
		// Look at the lease only after listing the files, because the launch may have been just starting.
		copies := sibling.DataCopies()
		if len(copies) > 0 && (sibling.SameScript && hasEnded(path, presumedDead) || hasEnded(path, certainlyDead) || f.isAbandoned(path, queue)) {
			for _, file := range copies {
				_ = os.RemoveAll(file) // Ignore the error: at worst, the disk space stays in use.
			}
		}
	}
}

// removeAbandonedScratch deletes the scratch folders that killed ranks have left on this machine.
//
// A killed worker may have saved checkpoints that it had not yet uploaded to its coordinator. These count as part of the
// launch's state folder, so they stay for as long as that folder does.
func removeAbandonedScratch() {
	for _, path := range scratchFolders() {
		abandoned, err := lockDir(path)
		if err != nil {
			continue
		}
		if _, err := os.Stat(stateOf(path)); os.IsNotExist(err) {
			abandoned.remove()
			continue
		}

		// The lock of a file system without locks is a lease, whose folder has a longer name.
		removeAllExcept(path, hostFile, stateFile, workerDir, launchenv.LockFile)
		removeAllExcept(filepath.Join(path, workerDir), checkpointsDir)
		abandoned.release()
	}
}

// removeAllExcept deletes the entries of a folder whose names begin with none of the given prefixes. It ignores errors,
// because at worst the disk space stays in use.
func removeAllExcept(dir string, prefixes ...string) {
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(entry.Name(), prefix) }) {
			_ = os.RemoveAll(filepath.Join(dir, entry.Name()))
		}
	}
}
