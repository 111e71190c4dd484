// Package shardcache provides a worker with the dataset shards of a job. It keeps them in a size-limited cache, which
// it fills from other machines ahead of need.
//
// A shard is looked up in these places, in order:
//
//   - in the prepared datasets on this machine (package datacache), where it is read in place;
//   - in the cache, which is the worker's blob store for shards;
//   - on other workers and coordinators, from which it is fetched into the cache, or into memory if
//     the disk is full;
//   - for a shard of images that a worker has kept and lost, on a coordinator that decodes it again (kept.go);
//   - in the original data files, from which it is rebuilt if no machine has it any more.
//
// # Eviction
//
// An open shard is never evicted, so all open shards must fit into the cache together. Prefetching uses the remaining
// capacity, and never evicts a shard to make space for one that is needed later. Other shards are evicted in least
// recently used order.
//
// # Timeouts
//
// A transfer may take any amount of time as long as it makes progress. If machines do not answer, Open keeps retrying
// for onlineTimeout. Time during which the worker has no coordinator does not count toward that limit, but Open gives
// up after offlineTimeout in total.
package shardcache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

const (
	onlineTimeout  = time.Minute
	offlineTimeout = time.Hour
	retryPause     = time.Second
	// maxMemory limits the memory used when the disk is full. A shard that does not fit on disk is kept in memory
	// instead, but only if all open shards together take at most this many bytes.
	maxMemory = 256 << 20
	// maxFetches limits how often a shard is fetched again when each fetch succeeds but the file on disk turns out to
	// be damaged or missing.
	maxFetches = 4
)

// ErrTooSmall means that the shards in use do not fit into the cache together. Enlarge the cache, or add workers.
var ErrTooSmall = errors.New("the shard cache is too small")

// Config specifies where a Source finds the shards of a job.
type Config struct {
	// List is the blob store id of the file that lists the job's shards.
	List  string
	Store *blobstore.Store
	// Local lists directories that may have the shards already.
	Local []datacache.Dir
	// From returns the machines from which to fetch the shards with the given names, in order of preference. It gets
	// no names when the list of the shards is fetched.
	From func(names ...string) []blobstore.Source
	// Dial returns the connection to the worker that keeps a shard, or nothing if its address is invalid.
	Dial func(blobstore.KeptShard) []blobstore.Source
	// Remake makes a coordinator decode a kept shard again, and returns once that coordinator has the shard. It
	// also gets the shards that the worker lacks and will open next, in that order.
	Remake func(ctx context.Context, name string, upcoming []string) error
	// Online reports whether the worker is currently connected to a coordinator.
	Online func() bool
	// Rebuild prepares the dataset again from its original files, and writes the shards to one of the Local
	// directories.
	Rebuild func(context.Context) error
	// Warn, if not nil, is called once if the cache cannot hold both the open shards and the shards that are to be
	// prefetched. It must not call any method of the Source.
	Warn func(advice string)
}

// Source provides the shards of one job. It implements datacache.Source.
type Source struct {
	conf   Config
	ctx    context.Context // ctx is the context for transfers, which may outlive the calls that start them.
	cancel context.CancelFunc
	work   sync.WaitGroup
	wake   chan struct{} // wake notifies the prefetch goroutine that the queue has changed.

	mu sync.Mutex // mu guards the fields below.
	// sizes maps each shard's name to its size in bytes, and kept holds the shards that are on workers. Both are nil
	// until the shard list has been loaded, and immutable afterwards.
	sizes     map[string]int64
	kept      map[string]blobstore.KeptShard
	listBytes int64
	dropList  func()         // dropList allows the blob store to evict the file with the shard list again.
	open      map[string]int // open counts the open handles of each shard, by name.
	openBytes int64          // openBytes is the total size of the open shards and the shard list.
	flights   map[string]*flight
	queue     []string        // queue holds the names of the shards to prefetch, in the order in which they will be opened.
	tried     map[string]bool // tried is the set of queued shards that the prefetcher has already requested.
	warned    bool
}

// flight is a background operation whose result several callers share, as in package singleflight. It downloads shards,
// downloads the shard list, or rebuilds the dataset. Its key is the shard's name, listKey or rebuildKey, respectively.
type flight struct {
	done chan struct{} // done is closed when the operation has finished and err is set.
	err  error
}

const listKey, rebuildKey = "list", "rebuild"

// New returns a Source, which the caller must close. Its transfers report progress to ctx, but are not canceled when
// ctx ends.
func New(ctx context.Context, c Config) *Source {
	s := &Source{conf: c, wake: make(chan struct{}, 1), dropList: func() {}, open: map[string]int{}, flights: map[string]*flight{}, tried: map[string]bool{}}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.work.Go(s.prefetch)
	return s
}

// Close cancels all transfers and waits for them to end. It must not be called concurrently with Open.
func (s *Source) Close() {
	s.cancel()
	s.work.Wait()
	s.dropList()
}

// Open implements datacache.Source.
func (s *Source) Open(ctx context.Context, name string) (datacache.File, error) {
	if f := s.openLocal(ctx, name); f != nil {
		return f, nil
	}
	f, err := s.openFetched(ctx, name)
	if !errors.Is(err, blobstore.ErrAbsent) {
		return f, err
	}
	if failed := s.share(ctx, rebuildKey, s.conf.Rebuild); failed != nil {
		return nil, fmt.Errorf("%w, and preparing the dataset again failed: %w", err, failed)
	}
	if f := s.openLocal(ctx, name); f != nil {
		return f, nil
	}
	return nil, fmt.Errorf("%w, and there is not enough disk space to prepare the dataset again; submit the job again", err)
}

func (s *Source) openLocal(ctx context.Context, name string) datacache.File {
	for _, dir := range s.conf.Local {
		if f, err := dir.Open(ctx, name); err == nil {
			return f
		}
	}
	return nil
}

// heldFile is an open shard that is protected from eviction until it is closed.
type heldFile struct {
	datacache.File
	release func()
}

func (f heldFile) Close() error {
	defer f.release()
	return f.File.Close()
}

func (s *Source) openFetched(ctx context.Context, name string) (datacache.File, error) {
	if err := s.loadList(ctx); err != nil {
		return nil, err
	}
	shard, inUse, release, err := s.hold(name)
	if err != nil {
		return nil, err
	}
	f, err := s.fetch(ctx, shard)
	if errors.Is(err, blobstore.ErrFull) && inUse <= maxMemory {
		f, err = s.download(ctx, shard)
	}
	if err != nil {
		release()
		return nil, err
	}
	return heldFile{f, release}, nil
}

// loadList fetches the job's list of shards and records their sizes, unless that has already been done.
func (s *Source) loadList(ctx context.Context) error {
	s.mu.Lock()
	loaded := s.sizes != nil
	s.mu.Unlock()
	if loaded {
		return nil
	}
	return s.share(ctx, listKey, s.retrying(func(ctx context.Context) error {
		list, shards, err := s.conf.Store.FetchShardList(ctx, s.conf.List, s.conf.From())
		s.mu.Lock()
		defer s.mu.Unlock()
		if err != nil || s.sizes != nil {
			return err
		}
		s.sizes, s.dropList, s.openBytes = map[string]int64{}, s.conf.Store.Hold(list), list.Size
		s.listBytes = list.Size
		for _, f := range shards.Files {
			s.sizes[f.SHA256] = f.Size
		}
		s.kept = map[string]blobstore.KeptShard{}
		for _, k := range shards.Kept {
			s.sizes[k.SHA256], s.kept[k.SHA256] = k.Size, k
		}
		return nil
	}))
}

// hold protects a shard from eviction until release is called. inUse is the total size of all shards that are currently
// protected.
func (s *Source) hold(name string) (shard blobstore.File, inUse int64, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, listed := s.sizes[name]
	if !listed {
		return shard, 0, nil, fmt.Errorf("%w: the requested shard is not part of the job's prepared dataset", blobstore.ErrLost)
	}
	if s.open[name] == 0 {
		if limit := s.conf.Store.Limit(); s.openBytes+size > limit {
			return shard, 0, nil, fmt.Errorf("%w: its limit is %s, which is less than the data that this worker must read at the same "+
				"time. The job's data takes %s in total; %s",
				ErrTooSmall, blobstore.Bytes(limit), blobstore.Bytes(s.totalLocked()), s.adviceLocked(name))
		}
		s.openBytes += size
	}
	s.open[name]++
	s.dequeueLocked(name)
	shard = blobstore.File{SHA256: name, Size: size}
	evictable := s.conf.Store.Hold(shard)
	return shard, s.openBytes, sync.OnceFunc(func() {
		evictable()
		s.mu.Lock()
		defer s.mu.Unlock()
		s.open[name]--
		if s.open[name] == 0 {
			delete(s.open, name)
			s.openBytes -= size
		}
	}), nil
}

// adviceLocked returns advice on the cache size, given a shard that did not fit. The suggested size covers that shard,
// the open shards and the queued ones. This is only an estimate, because work moves between workers. The advice
// therefore also gives the size that holds all shards, which is always enough.
func (s *Source) adviceLocked(refused string) string {
	need := s.openBytes + s.sizes[refused]
	for _, name := range s.queue {
		if name != refused {
			need += s.sizes[name]
		}
	}

	all := s.listBytes + s.totalLocked()
	need = min(need+need/4, all) // Add a 25% margin, because later parts of the epoch may need more shards at once.
	gib := func(n int64) float64 { return math.Ceil(float64(n)/(1<<30)*100) / 100 }
	return fmt.Sprintf("raise --shard-cache to about %g (in GiB; %g holds all shards), or give the job more workers", gib(need), gib(all))
}

// totalLocked returns the size of all shards of the job.
func (s *Source) totalLocked() (n int64) {
	for _, size := range s.sizes {
		n += size
	}
	return n
}

// fetch opens a shard in the cache, and first downloads it if it is missing or damaged.
func (s *Source) fetch(ctx context.Context, shard blobstore.File) (datacache.File, error) {
	for fetches := 0; ; fetches++ {
		f, err := s.conf.Store.OpenFile(ctx, shard)
		if err == nil {
			return f, nil
		}
		if fetches == maxFetches {
			return nil, fmt.Errorf("%w; check the disk", err)
		}
		if err := s.share(ctx, shard.SHA256, s.obtaining(shard.SHA256, func(ctx context.Context, from []blobstore.Source) error {
			return s.conf.Store.FetchFile(ctx, shard, from)
		})); err != nil {
			return nil, err
		}
	}
}

// memoryFile is a shard that is kept in memory because the disk is full.
type memoryFile struct{ io.ReaderAt }

func (memoryFile) Close() error { return nil }

func (s *Source) download(ctx context.Context, shard blobstore.File) (datacache.File, error) {
	var content []byte
	err := s.obtaining(shard.SHA256, func(ctx context.Context, from []blobstore.Source) (err error) {
		content, err = blobstore.Download(ctx, shard, from)
		return err
	})(ctx)
	return memoryFile{bytes.NewReader(content)}, err
}

// share runs the callback in the background and waits for the result. If an operation with the same key is already
// running, share waits for that one instead. If ctx ends, share returns early and the operation continues.
func (s *Source) share(ctx context.Context, key string, do func(context.Context) error) error {
	s.mu.Lock()
	f := s.flights[key]
	if f == nil {
		f = s.startLocked(do, key)
	}
	s.mu.Unlock()
	select {
	case <-f.done:
		return f.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (s *Source) startLocked(do func(context.Context) error, keys ...string) *flight {
	f := &flight{done: make(chan struct{})}
	for _, key := range keys {
		s.flights[key] = f
	}
	s.work.Go(func() {
		defer close(f.done)
		defer func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, key := range keys {
				delete(s.flights, key)
			}
		}()
		defer panics.Catch(&f.err)
		f.err = do(s.ctx)
	})
	return f
}

// retrying wraps a fetch function so that it is retried, up to the timeouts, while a machine that may have the file
// does not answer.
func (s *Source) retrying(ask func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		var online time.Duration
		for began := time.Now(); ; {
			asked := time.Now()
			err := ask(ctx)
			unanswered := errors.Is(err, blobstore.ErrAbsent) && !errors.Is(err, blobstore.ErrLost)
			if !unanswered || online >= onlineTimeout || time.Since(began) >= offlineTimeout {
				return err
			}
			progress.Advance(ctx) // Report progress, so that this wait is not mistaken for a hang. It has its own timeouts.
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			if s.conf.Online() {
				online += time.Since(asked)
			}
		}
	}
}
