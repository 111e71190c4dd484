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

	"github.com/lockstep-ml/lockstep/internal/app/localcluster"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

// The content of a training's folder.
const (
	recordFile     = "training.json"
	jobFile        = "job.yaml"
	checkpointFile = "checkpoint.safetensors"
	workersDir     = "workers"
	lockFile       = "lock"
	mentionedFile  = "mentioned" // see Store.MentionChanged
)

// recordVersion is the version of training.json. Folders with another one are left alone.
const recordVersion = 1

// Record is the content of training.json.
type Record struct {
	Version int `json:"lockstep_training"`
	Job     Job `json:"job"`
	// BegunBy is the release that began the training; empty up to 0.7.
	BegunBy string `json:"begun_by,omitempty"`
	// Resolved has the resolved jobs to one of which the checkpoint belongs. The last is that of Job.
	Resolved []string `json:"resolved,omitempty"`
	// Run is the id of the run that records the training; empty if there is none.
	Run string `json:"run,omitempty"`
	// Cluster is the temporary directory of the last cluster.
	Cluster       string `json:"cluster,omitempty"`
	StepsPerEpoch int64  `json:"steps_per_epoch"`
	Steps         int64  `json:"steps"` // of the whole job
}

// Training is the folder of one training.
type Training struct {
	Record
	// Inherited is the job to go on with if another release began the training; otherwise nil.
	Inherited *prepare.Job

	dir    string
	say    func(string)
	lock   io.Closer
	at     checkpoint.Cursor // of checkpointFile; zero if there is none
	digest string            // of the job and data of checkpointFile
	// takenOver means that the finished steps of all of Resolved are known to be those of Job.
	takenOver bool

	used  time.Time // when the last file was written
	bytes int64
}

// Dir returns the folder.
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

// Step returns the number of steps that the checkpoint has done.
func (t *Training) Step() int64 {
	return min(int64(t.at.Epoch)*t.StepsPerEpoch+int64(t.at.Step), t.Steps)
}

// Save writes the record durably.
func (t *Training) Save() error {
	t.Version = recordVersion
	text, err := json.MarshalIndent(t.Record, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(t.path(recordFile), atomicfile.Bytes(text))
}

// Begin saves the record of a training whose job has been submitted. A later change of the job is mentioned anew.
func (t *Training) Begin() error {
	_ = os.Remove(t.path(mentionedFile)) // it may be absent
	return t.Save()
}

// Close keeps the newest checkpoint for the next owner, or removes a training that has none.
// The workers must have ended.
func (t *Training) Close() error {
	err := t.collect()
	if err == nil && t.Checkpoint() == "" {
		return t.Remove()
	}
	return errors.Join(err, t.lock.Close())
}

// Release is Close for an owner that has started no workers.
func (t *Training) Release() error { return t.lock.Close() }

// Remove deletes the training, and closes it. The lock goes last, so that nobody claims half a folder.
func (t *Training) Remove() error {
	var err error
	for _, name := range []string{workersDir, checkpointFile, recordFile} {
		err = errors.Join(err, os.RemoveAll(t.path(name)))
	}
	t.at = checkpoint.Cursor{}
	if err = errors.Join(err, t.lock.Close()); err == nil {
		_ = os.RemoveAll(t.dir) // another process may be trying the lock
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
		err = fmt.Errorf("%s: unknown version %d", t.path(recordFile), t.Version)
	}
	return err
}

// measure sets used and bytes.
func (t *Training) measure() {
	t.bytes = 0
	_ = filepath.WalkDir(t.dir, func(path string, _ fs.DirEntry, _ error) error { // skips what it cannot read
		if info, err := os.Lstat(path); err == nil && info.Mode().IsRegular() && !slices.Contains([]string{mentionedFile, lockFile, jobFile}, info.Name()) {
			if t.bytes += info.Size(); info.ModTime().After(t.used) {
				t.used = info.ModTime()
			}
		}
		return nil
	})
}

// claim locks the folder, and reads what its last owner has left.
func (t *Training) claim() (err error) {
	if t.lock, err = filelock.TryLock(t.path(lockFile)); err != nil {
		return err
	}
	if err := t.read(); err != nil {
		return errors.Join(err, t.lock.Close())
	}
	return nil
}

// compact closes a training whose owner was killed. It reports whether a checkpoint is left, and not in use.
func (t *Training) compact() bool {
	if t.claim() != nil {
		return false
	}
	if localcluster.RunningWorker(t.Cluster) != "" {
		_ = t.lock.Close() // nothing was written
		return false
	}
	defer t.measure()
	return t.Close() == nil && t.Checkpoint() != ""
}

// recover finds the checkpoint of a training that was just claimed.
func (t *Training) recover(ctx context.Context) error {
	if err := errors.Join(t.awaitWorkers(ctx), ctx.Err()); err != nil {
		return err
	}
	return t.collect()
}

// awaitWorkers waits for workers whose owner was killed: they finish their step, and save.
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
			return fmt.Errorf("the interrupted training still runs (%s): end that process", worker)
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// collect makes the newest intact checkpoint the one to continue from, and deletes all else that the
// last cluster has left.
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
	_ = localcluster.RemoveAbandoned(t.Cluster) // its coordinator may still be ending
	return os.RemoveAll(t.Workers())
}

// saved returns the checkpoints of the workers, the newest first. A rollback voids the earlier ones and gives
// the job a new key, KEY-1, KEY-2 and so on, so only those of the last key count.
func (t *Training) saved() (all []checkpoint.Entry) {
	var last string
	workers, _ := checkpoint.Jobs(t.Workers()) // what cannot be listed cannot be continued from
	for _, w := range workers {
		dir := filepath.Join(t.Workers(), w)
		keys, _ := checkpoint.Jobs(dir)
		for _, key := range keys {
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

// HasSaved reports whether the newest checkpoint of the training or its workers is at a cursor.
func (t *Training) HasSaved(at checkpoint.Cursor) bool {
	if saved := t.saved(); len(saved) > 0 {
		return saved[0].Cursor == at
	}
	return t.at == at
}
