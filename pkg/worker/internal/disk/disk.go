package disk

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
	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
	"github.com/lockstep-ml/lockstep/internal/data/offload"
	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/filelock"
	"github.com/lockstep-ml/lockstep/internal/storage/remote"
	"github.com/lockstep-ml/lockstep/internal/transport/session"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Cluster provides connections to the coordinators and to other workers.
type Cluster interface {
	// Coordinators returns the addresses of the coordinators, with the leader first.
	Coordinators() []string
	// Dial returns a connection to a worker, or to a coordinator if to.WorkerId is empty.
	Dial(to *pb.Member) (*grpc.ClientConn, error)
	// Online reports whether the worker has a session with the leader.
	Online() bool
}

// Config configures a Disk. Outbox and Cluster connect it to the rest of the cluster. The other fields are documented
// in worker.Config, under the same names.
type Config struct {
	ID, DataDir, CheckpointDir, ContinueFrom, DataCache, CopyCheckpoints string

	CacheSize, SentData, ShardCache int64

	Faults  machine.Faults
	Log     *zap.Logger
	Outbox  *session.Outbox
	Cluster Cluster
}

// Disk is an open data directory. Its methods may be called from any goroutine.
type Disk struct {
	*outputs
	Memos        *Memos
	Journal      *offload.Journal
	lock         io.Closer
	sent, shards *blobstore.Store
	coordinators coordinators
	// bucket accesses S3. Both bucket and Copies are nil unless Config.CopyCheckpoints is set.
	bucket *bucket
}

// outputs manages the checkpoints and models on this worker's disk. Its methods may queue uploads, but never wait for
// another machine.
type outputs struct {
	// Stores uploads checkpoints to the coordinators. Copies uploads checkpoints and models to S3.
	Stores, Copies *Replicator

	conf   Config
	budget *cachebudget.Budget
	// trim signals the Evict goroutine to check the cache sizes. It has a buffer of one.
	trim chan struct{}

	mu    sync.Mutex // guards the fields below
	jobs  map[string]*jobFiles
	saves Saves
}

// Saves holds statistics about the checkpoints that a worker has written.
type Saves struct {
	Saved, Failed, Bytes int64
	Took                 time.Duration
}

// Open creates the directory if necessary, locks it for this process, and looks for
// checkpoints in it. The caller must close the disk.
func Open(c Config) (_ *Disk, err error) {
	d := &Disk{coordinators: coordinators{c.Cluster}, outputs: &outputs{conf: c, trim: make(chan struct{}, 1), jobs: map[string]*jobFiles{}}}
	d.budget = &cachebudget.Budget{Dir: d.conf.DataDir, Limit: c.CacheSize, MinLimit: c.ShardCache + max(c.SentData, 0), Files: d.cached, Faults: c.Faults}
	d.Journal = offload.NewJournal(datacache.Dir(d.path("cache")), d.budget)
	for _, dir := range []string{d.checkpoints(), d.path("models"), d.path("cache")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return nil, fmt.Errorf("cannot use --data-dir %s: %w", c.DataDir, err)
		}
	}
	if d.lock, err = lockDir(d.conf.DataDir, c.ID); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, d.Close())
		}
	}()
	d.removeLeftovers()
	d.Memos = openMemos(d.path("memos"), c.Log, d.TrimSoon)
	if err := d.findJobs(); err != nil {
		return nil, fmt.Errorf("cannot use --data-dir %s: %w", c.DataDir, err)
	}
	return d, d.openStores()
}

// openStores opens the caches for uploads and shards, and creates the replicators that upload checkpoints.
func (d *Disk) openStores() (err error) {
	c := d.conf
	if d.sent, err = d.openStore("sent", c.SentData); err != nil {
		return err
	}
	d.Stores = newReplicator(d.coordinators.storeCheckpoint, "the coordinators", d.conf.Outbox, c.Log)
	if c.CopyCheckpoints != "" {
		d.bucket = &bucket{remote.Folder(c.CopyCheckpoints), c.CopyCheckpoints, d.conf.Outbox, c.Log}
		d.Copies = newReplicator(d.bucket.send, c.CopyCheckpoints, d.conf.Outbox, c.Log)
	}
	return d.openShardCache()
}

func (d *Disk) openStore(name string, limit int64) (*blobstore.Store, error) {
	s, err := blobstore.NewStore(d.path(name), limit, nil)
	if err != nil {
		return nil, err
	}
	s.Disposable, s.Faults, s.BeforeGrowth = true, d.conf.Faults, d.budget.MakeRoom
	s.OnDamage = func(f blobstore.File) {
		d.conf.Log.Error("dropped a damaged file, which will be fetched again; check the disk", zap.String("sha256", f.SHA256))
	}
	return s, nil
}

// Watch starts watching the caches of uploads and shards. The returned function reports whether another process has
// deleted files from them since then. If so, work that has failed in the meantime is worth retrying.
//
// Prepared datasets are not watched, because their readers keep the files open.
func (d *Disk) Watch() (deleted func() bool) {
	count := func() int { return d.sent.Deletions() + d.shards.Deletions() }
	before := count()
	return func() bool { return count() != before }
}

func gone(path string) bool {
	_, err := os.Stat(path)
	return path != "" && errors.Is(err, fs.ErrNotExist)
}

// removeLeftovers deletes the temporary files that an earlier process left behind when it was killed.
func (d *outputs) removeLeftovers() {
	for _, pattern := range []string{"incoming", "copied", "models/examined", "models/*" + atomicfile.TempSuffix, "checkpoints/*/*" + atomicfile.TempSuffix} {
		names, _ := fs.Glob(os.DirFS(d.conf.DataDir), pattern) // Glob fails only for a malformed pattern.
		for _, name := range names {
			_ = os.RemoveAll(d.path(name)) // Ignore the error: a leftover file only wastes disk space.
		}
	}
}

// findJobs scans the data directory at startup, and records each job's model and newest intact checkpoint.
func (d *outputs) findJobs() error {
	found := func(job, path string) *jobFiles {
		j := d.jobLocked(job)
		if info, err := os.Stat(path); err == nil && info.ModTime().Before(j.used) {
			j.used = info.ModTime()
		}
		return j
	}
	models, _ := fs.Glob(os.DirFS(d.conf.DataDir), "models/*.safetensors*") // Glob fails only for a malformed pattern.
	for _, name := range models {
		found(strings.TrimSuffix(strings.TrimSuffix(filepath.Base(name), copySuffix), ".safetensors"), d.path(name))
	}
	jobs, err := checkpoint.Jobs(d.checkpoints())
	for _, job := range jobs {
		_, entry, skipped, err := checkpoint.LatestWith(d.checkpoints(), job, checkpoint.Verify)
		d.warn(job, skipped)
		if err != nil {
			return err
		}
		found(job, filepath.Join(d.checkpoints(), job)).newest = entry
	}
	return err
}

// Close unlocks the directory.
func (d *Disk) Close() error {
	d.Journal.Clear()
	return d.lock.Close()
}

func (d *outputs) path(name string) string { return filepath.Join(d.conf.DataDir, name) }
func (d *outputs) checkpoints() string     { return cmp.Or(d.conf.CheckpointDir, d.path("checkpoints")) }

// Usage returns the total size of all caches and their size limit, in bytes.
func (d *Disk) Usage() (used, limit int64) { return d.budget.Usage() }

// SentBytes returns the size of the cached uploads.
func (d *Disk) SentBytes() int64 { return d.sent.Used() }

// lockDir locks a data directory for this process until the returned Closer is closed. Except on Windows, it writes the
// process and the machine into the lock file, so that another worker's error message can identify the holder.
func lockDir(root, id string) (io.Closer, error) {
	path := filepath.Join(root, "lock")
	lock, err := filelock.TryLock(path)
	switch {
	case errors.Is(err, filelock.ErrLocked):
		return nil, fmt.Errorf("--data-dir %s is in use by %s: stop that worker, or give this one its own directory", root, filelock.Holder(path, "another worker"))
	case err != nil:
		return nil, fmt.Errorf("cannot use --data-dir %s: %w", root, err)
	}
	filelock.SetHolder(path, "worker "+id)
	return lock, nil
}
