// Package resume keeps the checkpoints of `lockstep train`, so that running the same command again resumes an
// interrupted training. Only the checkpoints persist, and the cluster itself stays temporary.
//
// Each training has a folder, which one process at a time owns:
//
//	NAME-123456/
//	  training.json           the job, digests of its files, and the release that began it
//	  job.yaml                the original job, written when an edited job could not resume the training
//	  checkpoint.safetensors  the state to resume from
//	  workers/w1/KEY/…        the checkpoints that the workers save while they run
//	  lock                    locked by the owner
//
// When the workers have exited, their newest intact checkpoint replaces checkpoint.safetensors, and the others are
// deleted. If the owner was killed before it could do that, the next owner does.
//
// A training is identified by everything that its model depends on, and not by its command line, so the number of
// workers may change between runs. An edited job can take over a training if the edit does not affect the steps that
// are already done ([Store.Continue]). A training that another release began keeps the job as that release resolved it
// (upgrade.go).
package resume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// ErrRunning means that another process has locked the interrupted training and is continuing it. The caller may begin
// a separate training of the same job.
var ErrRunning = errors.New("another process is training the same job")

// Job holds the properties that identify a training: its settings, its data and its numerics.
type Job struct {
	// Source is the absolute path of the job file or table. It is used to find a training after its job has been
	// edited.
	Source  string            `json:"source"`
	Spec    string            `json:"spec"`  // the canonical job file
	Files   map[string]string `json:"files"` // digests of the job's input files, from prepare.Digests
	Edition int               `json:"edition"`
	// Command is a digest of the job and overrides as the user wrote them, before defaults were applied. Releases up to
	// 0.7 did not record it.
	Command string `json:"command,omitempty"`
}

func (j Job) same(other Job) bool {
	return j.Spec == other.Spec && maps.Equal(j.Files, other.Files)
}

// changes returns a phrase for the user that lists the files and fields in which this job differs from an earlier one.
func (j Job) changes(old Job) string {
	var changed []string
	for _, file := range slices.Sorted(maps.Keys(j.Files)) {
		if digest, ok := old.Files[file]; ok && digest != j.Files[file] {
			changed = append(changed, "the content of "+file)
		}
	}
	// Ignore the error: the message then lists no fields.
	fields, _ := runs.Compare([][]byte{[]byte(old.Spec), []byte(j.Spec)})
	for _, d := range fields {
		changed = append(changed, d.Field)
	}
	if len(changed) > 3 {
		changed = append(changed[:3], "and more")
	}
	return "something has changed (" + cmp.Or(strings.Join(changed, ", "), "the spelling of the job") + ")"
}

// Store is a directory with one subfolder per interrupted training. Other content of the directory is never touched.
type Store struct {
	Dir string
	// Say prints a message for the user, for example about waiting for a worker or deleting a checkpoint.
	Say func(text string)
}

// DefaultDir returns the default directory for this user's interrupted trainings. It is a sibling of the directory that
// holds the run history.
func DefaultDir() (string, error) {
	dir, err := runs.DefaultDir()
	if err != nil {
		return "", errors.New("this user has no home directory")
	}
	return filepath.Join(filepath.Dir(dir), "checkpoints"), nil
}

// list returns all trainings without locking them, the most recently used first.
func (s Store) list() (all []*Training) {
	entries, _ := os.ReadDir(s.Dir) // Ignore the error: Create reports any problem with the directory.
	for _, e := range entries {
		if t := (&Training{dir: filepath.Join(s.Dir, e.Name()), say: s.Say}); e.IsDir() && t.read() == nil {
			t.measure()
			all = append(all, t)
		}
	}
	slices.SortFunc(all, func(a, b *Training) int { return b.used.Compare(a.used) })
	return all
}

// Find returns the interrupted training of a job, or nil if there is none with a checkpoint. The
// caller must close it.
func (s Store) Find(ctx context.Context, job Job) (*Training, error) {
	return s.find(ctx, job, func(t *Training) bool { return t.Job.same(job) })
}

func (s Store) find(ctx context.Context, job Job, matches func(*Training) bool) (_ *Training, running error) {
	for _, t := range s.list() {
		if !matches(t) {
			continue
		}
		switch err := t.claim(); {
		case errors.Is(err, filelock.ErrLocked):
			running = ErrRunning
			continue
		case errors.Is(err, fs.ErrNotExist): // The training's owner has just deleted it.
			continue
		case err != nil:
			return nil, err
		}
		if err := t.recover(ctx); err != nil {
			return nil, errors.Join(err, t.lock.Close())
		}
		if t.Checkpoint() != "" {
			if job.Source != t.path(jobFile) {
				t.Job.Source = job.Source
			}
			return t, nil
		}
		s.Say("the interrupted training of this job has no checkpoint to continue from")
		if err := t.Remove(); err != nil {
			return nil, err
		}
	}
	return nil, running
}

// Create creates and locks the folder for a new training. The caller must close the result.
func (s Store) Create(name string, job Job) (_ *Training, err error) {
	if err := os.MkdirAll(s.Dir, 0o700); err != nil {
		return nil, err
	}
	t := &Training{Record: Record{Job: job, BegunBy: buildinfo.Number}, say: s.Say}
	if t.dir, err = os.MkdirTemp(s.Dir, name+"-"); err != nil {
		return nil, err
	}
	if t.lock, err = filelock.TryLock(t.path(lockFile)); err != nil {
		return nil, errors.Join(err, os.RemoveAll(t.dir))
	}
	if err := errors.Join(t.Save(), atomicfile.SyncDir(s.Dir)); err != nil {
		return nil, errors.Join(err, t.Remove())
	}
	return t, nil
}

// Discard deletes the training in the given folder, if it belongs to this store and no other process is using it.
func (s Store) Discard(ctx context.Context, dir string) {
	for _, t := range s.list() {
		if t.dir == dir && t.claim() == nil {
			_, _ = t.awaitWorkers(ctx), t.Remove() // Ignore the errors: Tidy removes whatever is left if space gets short.
		}
	}
}

// Tidy deletes abandoned trainings, which were interrupted and have not been resumed, if disk space is short. The oldest
// are deleted first, and the newest may have any size.
func (s Store) Tidy() {
	free, total := machine.Faults{}.DiskSpace(s.Dir)
	if total > 0 {
		s.tidy(func(used int64) int64 { return allowance(used, free, total) })
	}
}

// allowance returns how many bytes abandoned trainings may use. They all stay while a tenth of the disk is free. After
// that, they may still use a quarter of the space that other files leave, because deleting a few small checkpoints
// would not help a disk that something else has filled.
func allowance(used, free, total int64) int64 {
	if free >= total/10 {
		return used
	}
	return (free + used) / 4
}

// tidy implements Tidy. The limit function receives the number of bytes that abandoned trainings use now, and returns
// how many they may use.
func (s Store) tidy(limit func(used int64) int64) {
	var abandoned []*Training
	var used, kept int64
	for _, t := range s.list() {
		// A training that still has a workers folder is either running, or its owner was killed. Skip it if it is
		// running.
		if t.has(workersDir) && !t.compact() {
			continue
		}
		abandoned, used = append(abandoned, t), used+t.bytes
	}
	// The list is ordered from newest to oldest, so the newest trainings get the available space.
	for _, t := range abandoned {
		if kept == 0 || kept+t.bytes <= limit(used) {
			kept += t.bytes
		} else if t.claim() == nil && t.Remove() == nil {
			s.Say(fmt.Sprintf("deleted the checkpoint of an interrupted training of %s, because disk space is short", t.Job.Source))
		}
	}
}
