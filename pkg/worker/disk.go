package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/pkg/checkpoint"
)

// disk is the worker's data directory. It is a cache: what must last is on the coordinators. jobfiles.go says
// how long checkpoints and models stay.
//
//	checkpoints/JOB/…        see pkg/checkpoint
//	models/JOB.safetensors   models of jobs that this worker finished; see also copySuffix
//	shards/                  the shards that this worker has fetched, see internal/storage/shardcache
//	cache/                   datasets that it had to prepare itself, see internal/storage/datacache
//	sent/                    data that users sent with jobs, see internal/storage/blobstore
//	copied/                  copies of checkpoints that are being fetched
//	incoming                 the state of another worker, while it arrives
//	lock                     locked by the process that uses the directory
type disk struct {
	root   string
	saveTo string // Config.CheckpointDir
	seed   string // Config.ContinueFrom
	log    *zap.Logger
	lock   io.Closer
	faults machine.Faults
	budget *cachebudget.Budget
	// sending reports whether a file of a job waits for an upload, and forget drops the reports about a job.
	// They are called with mu held.
	sending func(job string) bool
	forget  func(job string)

	mu    sync.Mutex // guards what follows
	jobs  map[string]*jobFiles
	saves saves
}

// saves counts checkpoints.
type saves struct {
	saved, failed, bytes int64
	took                 time.Duration
}

// openDisk creates the directory if necessary, locks it for this process, and looks for
// checkpoints in it. The caller must close the disk.
func openDisk(c Config) (_ *disk, err error) {
	d := &disk{root: c.DataDir, saveTo: c.CheckpointDir, seed: c.ContinueFrom, log: c.Log, faults: c.Faults, jobs: map[string]*jobFiles{},
		sending: func(string) bool { return false }, forget: func(string) {}}
	d.budget = &cachebudget.Budget{Dir: d.root, Limit: c.CacheSize, MinLimit: c.ShardCache + max(c.SentData, 0), Files: d.jobsCached, Faults: c.Faults}
	for _, dir := range []string{d.checkpoints(), filepath.Join(d.root, "models"), d.cache()} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, fmt.Errorf("--data-dir: %w", err)
		}
	}
	if d.lock, err = lockDir(d.root, c.ID); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.close())
		}
	}()
	d.removeLeftovers()
	if err := d.findJobs(); err != nil {
		return nil, fmt.Errorf("--data-dir: %w", err)
	}
	return d, nil
}

// removeLeftovers deletes the unfinished files of a process that was killed.
func (d *disk) removeLeftovers() {
	for _, pattern := range []string{"incoming", "copied", "models/examined", "models/*" + atomicfile.TempSuffix, "checkpoints/*/*" + atomicfile.TempSuffix} {
		names, _ := fs.Glob(os.DirFS(d.root), pattern) // the pattern is valid
		for _, name := range names {
			_ = os.RemoveAll(filepath.Join(d.root, name)) // it only takes space
		}
	}
}

// findJobs looks for models and for the newest intact checkpoints.
func (d *disk) findJobs() error {
	found := func(job, path string) *jobFiles {
		j := d.jobLocked(job)
		if info, err := os.Stat(path); err == nil && info.ModTime().Before(j.used) {
			j.used = info.ModTime()
		}
		return j
	}
	models, _ := fs.Glob(os.DirFS(d.root), "models/*.safetensors*") // the pattern is valid
	for _, name := range models {
		found(strings.TrimSuffix(strings.TrimSuffix(filepath.Base(name), copySuffix), ".safetensors"), filepath.Join(d.root, name))
	}
	jobs, err := checkpoint.Jobs(d.checkpoints())
	for _, job := range jobs {
		_, entry, skipped, err := checkpoint.LatestWith(d.checkpoints(), job, checkpoint.Verify)
		if d.warn(job, skipped); err != nil {
			return err
		}
		found(job, filepath.Join(d.checkpoints(), job)).newest = entry
	}
	return err
}

// close unlocks the directory.
func (d *disk) close() error { return d.lock.Close() }

func (d *disk) checkpoints() string { return cmp.Or(d.saveTo, filepath.Join(d.root, "checkpoints")) }
func (d *disk) cache() string       { return filepath.Join(d.root, "cache") }
func (d *disk) shards() string      { return filepath.Join(d.root, "shards") }
func (d *disk) sent() string        { return filepath.Join(d.root, "sent") }
func (d *disk) copied() string      { return filepath.Join(d.root, "copied") }
func (d *disk) incoming() string    { return filepath.Join(d.root, "incoming") }

// modelPath returns the path for the model of a job, whether it exists or not.
func (d *disk) modelPath(job string) (string, error) {
	if job == "" || job == "." || job == ".." || strings.ContainsAny(job, `/\:`+"\x00") {
		return "", fmt.Errorf("%q is not a valid job id", job)
	}
	return filepath.Join(d.root, "models", job+".safetensors"), nil
}

// keepModel writes this worker's copy of a model, and reports whether it could. The copy is not synced:
// the durable one is on the coordinators, and every reader verifies this one.
func (d *disk) keepModel(job, path string, size int64, write func(io.Writer) error) bool {
	d.budget.MakeRoom(size)
	err := cmp.Or(d.faults.NoSpace(), os.MkdirAll(filepath.Dir(path), 0o755))
	if err == nil {
		err = os.WriteFile(path+copySuffix, nil, 0o644)
	}
	if err == nil {
		err = atomicfile.WriteUnsynced(path, write)
	}
	if err != nil {
		d.log.Warn("could not keep a copy of the model", zap.String("job", job), zap.Error(err))
	}
	return err == nil
}

// newest returns the newest intact checkpoint of a job, or else the seed, or nil if there is neither.
func (d *disk) newest(t *task, decode checkpoint.Decoder) (*checkpoint.State, error) {
	state, _, skipped, err := checkpoint.LatestWith(d.checkpoints(), t.job, decode)
	d.warn(t.job, skipped)
	if state == nil && err == nil && d.seed != "" {
		return checkpoint.LoadWith(d.seed, decode)
	}
	return state, err
}

func (d *disk) warn(job string, skipped []checkpoint.Skipped) {
	for _, s := range skipped {
		d.log.Warn("checkpoint skipped", zap.String("job", job), zap.String("path", s.Path), zap.Error(s.Reason))
	}
}

// save writes a checkpoint, and removes old ones that the job need not keep. It calls written as checkpoint.SaveLive does.
func (d *disk) save(t *task, s *checkpoint.State, written func()) (checkpoint.Entry, error) {
	began := time.Now()
	if d.saveTo == "" {
		d.budget.MakeRoom(bytesOf(s.Tensors))
	}
	entry, err := checkpoint.Entry{}, d.faults.NoSpace()
	if err == nil {
		entry, err = checkpoint.SaveLive(d.checkpoints(), t.job, d.slowed(s), written)
	}
	d.saved(t.job, entry, err, time.Since(began))
	if err != nil {
		return entry, err
	}
	if err := checkpoint.Prune(d.checkpoints(), t.job, t.checkpointKeep); err != nil {
		d.log.Warn("could not remove old checkpoints", zap.String("job", t.job), zap.Error(err))
	}
	return entry, nil
}

// slowed returns a state whose every piece takes the time of a simulated disk.
func (d *disk) slowed(s *checkpoint.State) *checkpoint.State {
	if d.faults.Disk == nil || s.Progress == nil {
		return s
	}
	slow := *s
	slow.Progress = func() {
		d.faults.Write()
		s.Progress()
	}
	return &slow
}

// saved records the result of a save.
func (d *disk) saved(job string, entry checkpoint.Entry, err error, took time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saves.took += took
	if err != nil {
		d.saves.failed++
		return
	}
	d.saves.saved++
	d.saves.bytes += entry.Bytes
	j := d.jobLocked(job)
	j.newest, j.durable = entry, false
}

// savesSoFar returns what this process has saved.
func (d *disk) savesSoFar() saves {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.saves
}

func bytesBelow(dir string) (bytes int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			if info, err := e.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil // what cannot be read does not count
	})
	return bytes
}
