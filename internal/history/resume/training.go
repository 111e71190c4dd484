package resume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/node/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
)

// These are the names of the files in a training's folder.
const (
	recordFile     = "training.json"
	jobFile        = "job.yaml"
	checkpointFile = "checkpoint.safetensors"
	workersDir     = "workers"
	lockFile       = "lock"
	// mentionedFile is an empty marker file. It exists once Store.MentionChanged has told the user that this training
	// is not resumed.
	mentionedFile = "mentioned"
)

// recordVersion is the format version of training.json. Folders with a different version are ignored.
const recordVersion = 1

// Record is the content of training.json.
type Record struct {
	Version int `json:"lockstep_training"`
	Job     Job `json:"job"`
	// BegunBy is the release that began the training. Releases up to 0.7 left it empty.
	BegunBy string `json:"begun_by,omitempty"`
	// Resolved lists each version of the job that has worked on this training, with all defaults filled in. The
	// checkpoint was saved by one of these versions. The last entry corresponds to the Job field.
	Resolved []string `json:"resolved,omitempty"`
	// Run is the id of the training's entry in the run history, or "" if there is none.
	Run string `json:"run,omitempty"`
	// Cluster is the temporary directory of the local cluster that most recently ran the training.
	Cluster       string `json:"cluster,omitempty"`
	StepsPerEpoch int64  `json:"steps_per_epoch"`
	Steps         int64  `json:"steps"` // total steps of the job
}

// Training is one resumable training, which is stored in its own folder.
type Training struct {
	Record
	// Inherited is the training's stored job, if that must be run instead of the current command's job. It is set if a
	// different lockstep release began the training, or if the command names the resolved job.
	Inherited *prepare.Job

	dir    string
	say    func(string)
	lock   io.Closer
	at     checkpoint.Cursor // at is the epoch and step of the checkpoint file, or zero if there is no checkpoint.
	digest string            // digest identifies the job and data under which the checkpoint file was saved.
	// takenOver is true once it has been verified that every version of the job in Resolved computes the finished steps
	// exactly as the current job does. Their checkpoints can then be resumed.
	takenOver bool

	used  time.Time // when the last file was written
	bytes int64
}

// Dir returns the path of the training's folder.
func (t *Training) Dir() string { return t.dir }

// Workers returns the directory below which workers save their checkpoints.
func (t *Training) Workers() string { return t.path(workersDir) }

// Checkpoint returns the file to continue from, or "" if there is none.
func (t *Training) Checkpoint() string {
	if t.at == (checkpoint.Cursor{}) {
		return ""
	}
	return t.path(checkpointFile)
}

// Step returns the number of training steps that were finished when the checkpoint was saved.
func (t *Training) Step() int64 {
	return min(int64(t.at.Epoch)*t.StepsPerEpoch+int64(t.at.Step), t.Steps)
}

// Save durably writes the training's Record to training.json.
func (t *Training) Save() error {
	t.Version = recordVersion
	text, err := json.MarshalIndent(t.Record, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(t.path(recordFile), atomicfile.Bytes(text))
}

// Begin saves training.json after the training's job has been submitted. It also forgets that [Store.MentionChanged]
// has reported this training, so that the user is told again if a later edit of the job prevents resuming.
func (t *Training) Begin() error {
	_ = os.Remove(t.path(mentionedFile)) // Ignore the error: the marker may not exist.
	return t.Save()
}

// Close keeps the newest checkpoint for the next command, and unlocks the training. If there is no checkpoint, it
// deletes the training. The workers must have exited.
func (t *Training) Close() error {
	err := t.collect()
	if err == nil && t.Checkpoint() == "" {
		return t.Remove()
	}
	return errors.Join(err, t.lock.Close())
}

// Release unlocks the training without changing it. Use it instead of Close if no workers were started.
func (t *Training) Release() error { return t.lock.Close() }

// Remove deletes the training and unlocks it. The lock is released only after the contents are gone, so that no other
// process can claim a half-deleted folder.
func (t *Training) Remove() error {
	var err error
	for _, name := range []string{workersDir, checkpointFile, recordFile} {
		err = errors.Join(err, os.RemoveAll(t.path(name)))
	}
	t.at = checkpoint.Cursor{}
	if err = errors.Join(err, t.lock.Close()); err == nil {
		_ = os.RemoveAll(t.dir) // Ignore the error: another process may have the lock file open.
	}
	return err
}

func (t *Training) path(name string) string { return filepath.Join(t.dir, name) }

func (t *Training) has(name string) bool {
	_, err := os.Stat(t.path(name))
	return err == nil
}

func (t *Training) read() error {
	text, err := os.ReadFile(t.path(recordFile))
	if err == nil {
		err = json.Unmarshal(text, &t.Record)
	}
	if err == nil && t.Version != recordVersion {
		err = fmt.Errorf("%s has format version %d, which this release of lockstep cannot read", t.path(recordFile), t.Version)
	}
	return err
}

// measure computes the training's size on disk and the time of its last modification.
func (t *Training) measure() {
	t.bytes = 0
	_ = filepath.WalkDir(t.dir, func(path string, _ fs.DirEntry, _ error) error { // Files that cannot be read are skipped.
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && !slices.Contains([]string{mentionedFile, lockFile, jobFile}, info.Name()) {
			t.bytes += info.Size()
			if info.ModTime().After(t.used) {
				t.used = info.ModTime()
			}
		}
		return nil
	})
}

// claim locks the training's folder, and reloads the record that its previous owner wrote.
func (t *Training) claim() (err error) {
	if t.lock, err = filelock.TryLock(t.path(lockFile)); err != nil {
		return err
	}
	if err := t.read(); err != nil {
		return errors.Join(err, t.lock.Close())
	}
	return nil
}

// compact cleans up a training whose owner was killed, keeping only its newest checkpoint. It returns true if a
// checkpoint remains and no process is using the training.
func (t *Training) compact() bool {
	if t.claim() != nil {
		return false
	}
	if localcluster.RunningWorker(t.Cluster) != "" {
		_ = t.lock.Close() // Ignore the error: nothing was written to the lock file.
		return false
	}
	defer t.measure()
	return t.Close() == nil && t.Checkpoint() != ""
}

// recover finds the newest checkpoint of a training that was just locked. It first waits for any leftover workers to
// exit.
func (t *Training) recover(ctx context.Context) error {
	if err := errors.Join(t.awaitWorkers(ctx), ctx.Err()); err != nil {
		return err
	}
	return t.collect()
}

// awaitWorkers waits for the workers of a previous command that was killed. Such workers keep running until they have
// finished their step and saved a checkpoint.
func (t *Training) awaitWorkers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, localcluster.DrainTimeout)
	defer cancel()
	for said := false; ; said = true {
		worker := localcluster.RunningWorker(t.Cluster)
		if worker == "" {
			return nil
		}
		if !said {
			t.say(fmt.Sprintf("waiting for the interrupted training to finish its step and save it (%s)", worker))
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("a worker of the interrupted training is still running (%s): stop that process first", worker)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// collect moves the newest intact checkpoint to checkpoint.safetensors, and deletes all other files that the previous
// cluster left behind.
func (t *Training) collect() error {
	t.at = checkpoint.Cursor{}
	for _, e := range append(t.saved(), checkpoint.Entry{Path: t.path(checkpointFile)}) {
		state, err := checkpoint.LoadWith(e.Path, checkpoint.Verify)
		if errors.Is(err, checkpoint.ErrCorrupt) {
			t.say("warning: skipping " + err.Error())
			continue
		} else if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return err
		}
		if err := errors.Join(atomicfile.Rename(e.Path, t.path(checkpointFile)), atomicfile.SyncDir(t.dir)); err != nil {
			return err
		}
		t.at, t.digest = state.Cursor, state.Job
		break
	}
	_ = localcluster.RemoveAbandoned(t.Cluster) // Ignore the error: the old coordinator may still be shutting down.
	return os.RemoveAll(t.Workers())
}

// saved returns the checkpoints that the workers have saved, newest first.
//
// Workers store checkpoints in a folder that is named after the job's key. Rolling the job back invalidates all earlier
// checkpoints and gives the job a new key (KEY-1, KEY-2 and so on). Only the checkpoints under the latest key are
// therefore returned.
func (t *Training) saved() (all []checkpoint.Entry) {
	var last string
	// Ignore the error: checkpoints that cannot be listed cannot be resumed from either.
	workers, _ := checkpoint.Jobs(t.Workers())
	for _, w := range workers {
		dir := filepath.Join(t.Workers(), w)
		keys, _ := checkpoint.Jobs(dir)
		for _, key := range keys {
			// Compare the lengths first, so that KEY-10 comes after KEY-9.
			if cmp.Or(cmp.Compare(len(key), len(last)), strings.Compare(key, last)) > 0 {
				all, last = nil, key
			}
			if entries, _ := checkpoint.List(dir, key); key == last {
				all = append(all, entries...)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b checkpoint.Entry) int {
		return cmp.Or(cmp.Compare(b.Cursor.Epoch, a.Cursor.Epoch), cmp.Compare(b.Cursor.Step, a.Cursor.Step))
	})
	return all
}

// HasSaved reports whether the training's newest checkpoint, including those of its workers, is at the given epoch and
// step.
func (t *Training) HasSaved(at checkpoint.Cursor) bool {
	if saved := t.saved(); len(saved) > 0 {
		return saved[0].Cursor == at
	}
	return t.at == at
}
