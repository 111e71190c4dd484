// Package shardcache gives a worker the shards of a job, from a bounded cache that it fills from other machines.
//
// A shard is looked for in this order:
//
//	local     the prepared datasets of this machine (datacache), which are read in place
//	cache     the worker's blob store for shards
//	fetched   from peers and coordinators into the cache, or into memory if the disk is full
//	rebuilt   from the data files, if no machine has it any more
//
// # Room
//
// An open shard is never evicted, so the open ones must fit the cache. Prefetching uses the rest of it, and
// never evicts a shard for one that is needed later. Other shards go in the order of their last use.
//
// # Waiting
//
// A transfer may take any time while it advances. If machines do not answer, Open asks again for
// onlineTimeout, not counting the time in which the worker has no coordinator, and for offlineTimeout in all.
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
	// maxMemory bounds the bytes of open shards for which a shard may stay in memory while the disk is full.
	maxMemory = 256 << 20
	// maxFetches bounds the fetches of one shard that succeed without leaving an intact file.
	maxFetches = 4
)

// ErrTooSmall means that the shards in use do not fit the cache: enlarge it, or add workers.
var ErrTooSmall = errors.New("the shard cache is too small")

// Config says where the shards of a job are.
type Config struct {
	// List is the id of the list of the shards.
	List  string
	Store *blobstore.Store
	// Local lists directories that may have the shards already.
	Local []datacache.Dir
	// From returns the machines to ask, in order.
	From func() []blobstore.Source
	// Online reports whether the worker has a coordinator.
	Online func() bool
	// Rebuild prepares the dataset from its files, into one of Local.
	Rebuild func(context.Context) error
	// Warn, if set, is called once if the shards in use and the next ones do not fit the cache. It must not use the Source.
	Warn func(advice string)
}

// Source is the datacache.Source of one job.
type Source struct {
	conf   Config
	ctx    context.Context // of the transfers, which outlive the calls that start them
	cancel context.CancelFunc
	work   sync.WaitGroup
	wake   chan struct{} // tells the prefetcher that the queue has changed

	mu        sync.Mutex       // guards what follows
	sizes     map[string]int64 // by shard; nil until the list is here, and unchanged afterwards
	listBytes int64
	dropList  func()         // ends the hold on the list
	open      map[string]int // shard -> the number of its open files
	openBytes int64          // of those shards and the list
	flights   map[string]*flight
	queue     []string        // shards that will be opened, in order
	tried     map[string]bool // those of them that the prefetcher has asked for
	warned    bool
}

// flight is work that several callers wait for. Its key is a shard, or one of the constants below.
type flight struct {
	done chan struct{} // closed when err is set
	err  error
}

const listKey, rebuildKey = "list", "rebuild"

// New returns a source, which must be closed. Its transfers report their progress to ctx, but do not end with it.
func New(ctx context.Context, c Config) *Source {
	s := &Source{conf: c, wake: make(chan struct{}, 1), dropList: func() {}, open: map[string]int{}, flights: map[string]*flight{}, tried: map[string]bool{}}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.work.Go(s.prefetch)
	return s
}

// Close ends all transfers, and waits for them. No call of Open may be running.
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
	return nil, fmt.Errorf("%w, and the disk has no room to prepare the dataset again; submit the job again", err)
}

func (s *Source) openLocal(ctx context.Context, name string) datacache.File {
	for _, dir := range s.conf.Local {
		if f, err := dir.Open(ctx, name); err == nil {
			return f
		}
	}
	return nil
}

// heldFile is an open shard of the cache.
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

// loadList sets sizes.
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
		for _, f := range shards {
			s.sizes[f.SHA256] = f.Size
		}
		return nil
	}))
}

// hold keeps a shard in the cache until release is called. inUse is the size of all that are held.
func (s *Source) hold(name string) (shard blobstore.File, inUse int64, release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size, listed := s.sizes[name]
	if !listed {
		return shard, 0, nil, fmt.Errorf("%w: the job's list of shards lacks it", blobstore.ErrLost)
	}
	if s.open[name] == 0 {
		if limit := s.conf.Store.Limit(); s.openBytes+size > limit {
			return shard, 0, nil, fmt.Errorf("%w: this worker's lanes read more than its %s at once, of the job's %s; %s",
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
		if s.open[name]--; s.open[name] == 0 {
			delete(s.open, name)
			s.openBytes -= size
		}
	}), nil
}

// adviceLocked names the cache size for the open shards, the queued ones and one that does not fit. That is an
// estimate, because lanes move between workers, so it also names the size that always suffices.
func (s *Source) adviceLocked(refused string) string {
	need := s.openBytes + s.sizes[refused]
	for _, name := range s.queue {
		if name != refused {
			need += s.sizes[name]
		}
	}

	all := s.listBytes + s.totalLocked()
	need = min(need+need/4, all) // other windows may overlap more shards
	gib := func(n int64) float64 { return math.Ceil(float64(n)/(1<<30)*100) / 100 }
	return fmt.Sprintf("raise --shard-cache to about %g (%g holds all shards), or give the job more workers", gib(need), gib(all))
}

// totalLocked returns the size of all shards of the job.
func (s *Source) totalLocked() (n int64) {
	for _, size := range s.sizes {
		n += size
	}
	return n
}

// fetch opens a shard of the cache, which it first fetches if it is missing or damaged.
func (s *Source) fetch(ctx context.Context, shard blobstore.File) (datacache.File, error) {
	for fetches := 0; ; fetches++ {
		f, err := s.conf.Store.OpenFile(ctx, shard)
		if err == nil {
			return f, nil
		}
		if fetches == maxFetches {
			return nil, fmt.Errorf("%w; check the disk", err)
		}
		if err := s.share(ctx, shard.SHA256, s.retrying(func(ctx context.Context) error {
			return s.conf.Store.FetchFile(ctx, shard, s.conf.From())
		})); err != nil {
			return nil, err
		}
	}
}

// memoryFile is a shard for which the disk has no room.
type memoryFile struct{ io.ReaderAt }

func (memoryFile) Close() error { return nil }

func (s *Source) download(ctx context.Context, shard blobstore.File) (datacache.File, error) {
	var content []byte
	err := s.retrying(func(ctx context.Context) (err error) {
		content, err = blobstore.Download(ctx, shard, s.conf.From())
		return err
	})(ctx)
	return memoryFile{bytes.NewReader(content)}, err
}

// share starts the work of a key unless it is running, and waits for it. The work goes on if ctx ends.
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

// retrying returns a function that repeats ask while a machine that may have the file does not answer.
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
			progress.Advance(ctx) // this wait has its own deadline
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
