package filestore

import (
	"context"
	"io/fs"
	"os"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// minEstimated is the upload size, in bytes, below which MakeRoomForShards does not bother to estimate the size of the
// prepared data.
const minEstimated = 1 << 20

// Preparing marks the cache of prepared datasets as in use, until the returned function is called. In the meantime,
// clearing the cache spares the files that the caller may be using.
func (s *Store) Preparing() (done func()) {
	s.clearing.Lock()
	defer s.clearing.Unlock()
	if s.preparing.Add(1) == 1 {
		s.busySince.Store(time.Now().Unix())
	}
	return func() { s.preparing.Add(-1) }
}

type holdKey struct{}

// HoldShards returns a context to use while validating one job. With that context, the job's upload and its cached
// shards (prepared data) stay protected from eviction until release is called. They need this protection because no
// committed job refers to them yet.
//
// The protection begins when the validation does, not when HoldShards is called. Until then, the cache of prepared
// datasets can still be emptied to free space for the job. Only one goroutine may use the context.
func (s *Store) HoldShards(ctx context.Context) (_ context.Context, release func()) {
	var releases []func()
	return context.WithValue(ctx, holdKey{}, &releases), func() {
		for _, release := range releases {
			release()
		}
	}
}

// releaseWithHold postpones a cleanup function if ctx comes from HoldShards, which protects a job's files during its
// validation. The cleanup then runs when that protection ends, and the returned function does nothing. For any other
// context, releaseWithHold returns the cleanup function unchanged.
func releaseWithHold(ctx context.Context, release func()) func() {
	releases, ok := ctx.Value(holdKey{}).(*[]func())
	if !ok {
		return release
	}
	*releases = append(*releases, release)
	return func() {}
}

// PreparingIn marks the cache of prepared datasets as in use, like Preparing. However, if ctx comes from HoldShards,
// the mark stays until the caller of HoldShards releases the job's files.
func (s *Store) PreparingIn(ctx context.Context) (done func()) {
	return releaseWithHold(ctx, s.Preparing())
}

// MakeRoomForShards frees disk space for the shards (prepared data) that will be built from an upload. CheckUploadRoom
// has assumed that this space can be freed. The shards are written outside the blob store, so writing them does not
// trigger the store's own eviction.
//
// The upload is protected from eviction until release is called or, if ctx comes from HoldShards, until that hold is
// released.
func (s *Store) MakeRoomForShards(ctx context.Context, id string, shardBytes func(some, whole *blobstore.List) int64) (release func()) {
	list, err := s.Blobs.FetchList(ctx, id, nil, 0)
	if err != nil { // Ignore the error: it is reported when the caller opens the upload.
		return func() {}
	}
	fresh, files := s.Blobs.Unreserved(list)
	release = releaseWithHold(ctx, s.Blobs.HoldList(id))
	if files < minEstimated || s.conf.SharedCache {
		return release
	}

	need := max(s.estimates.get(id), shardBytes(fresh, list))
	if need <= 0 || need > s.Blobs.Room()+s.reclaimable() {
		return release
	}
	// The cache of prepared datasets evicts its own old files, so their space need not be freed here.
	s.freeRoom(need - s.preparedRoom())
	if err := s.Blobs.FreeDisk(need); err != nil {
		s.log.Warn("cannot delete unused files to free disk space", zap.Error(err))
	}
	return release
}

// reclaimable returns how many bytes of blob store capacity could be freed by emptying the cache of prepared datasets
// and deleting the losing trials of searches.
func (s *Store) reclaimable() int64 { return s.preparedRoom() + s.losingBytes() }

// reclaim tries to make the given number of bytes available in the blob store. It first empties the cache of prepared
// datasets. If that is not enough, it deletes trials that have lost their hyperparameter search.
func (s *Store) reclaim(need int64) {
	if s.Blobs.Room() < need && s.preparedRoom() > 0 {
		s.clearPrepared()
	}
	s.freeRoomIfEnough(need)
}

// freeRoomIfEnough deletes the losing trials of hyperparameter searches, but only if the given number of bytes then
// fits into the blob store. It returns the number of bytes that are still lacking.
func (s *Store) freeRoomIfEnough(need int64) (short int64) {
	short = need - s.Blobs.Room()
	if short <= 0 || !s.leads() {
		return short
	}

	s.outputs.collect()
	short = need - s.Blobs.Room()
	if short > s.losingBytes() {
		return short
	}
	return s.freeRoom(need)
}

func (s *Store) losingBytes() (bytes int64) {
	for _, j := range s.state().LosingTrials() {
		bytes += j.StoredBytes()
	}
	return bytes
}

// preparedRoom returns how many bytes the blob store would gain if clearPrepared emptied the cache of prepared
// datasets.
func (s *Store) preparedRoom() int64 {
	if s.conf.KeepPrepared {
		return 0
	}

	var bytes int64
	for _, e := range s.clearablePrepared() {
		hash, _, _ := strings.Cut(e.Name(), ".")
		info, err := e.Info()
		// Do not count a file that is also in the blob store. The two are hard links, so deleting one frees nothing.
		if err == nil && !s.Blobs.HasFile(blobstore.File{SHA256: hash, Size: info.Size()}) {
			bytes += info.Size()
		}
	}
	return s.Blobs.Usable(bytes)
}

// clearablePrepared returns the files that would be removed if the cache of prepared datasets were emptied now.
func (s *Store) clearablePrepared() (entries []fs.DirEntry) {
	if s.preparing.Load() == 0 {
		entries, _ = os.ReadDir(s.conf.Prepared) // Ignore the error: the directory may not exist yet.
		return entries
	}

	for _, f := range datacache.Dir(s.conf.Prepared).UnusedSince(time.Unix(s.busySince.Load(), 0)) {
		entries = append(entries, fs.FileInfoToDirEntry(f))
	}
	return entries
}

// estimates remembers, for recent uploads, the size of the prepared data that CheckUploadRoom has estimated. The
// estimate cannot be recomputed later, because only the request for that check states how many images the uploaded
// archives contain.
type estimates struct {
	mu    sync.Mutex // guards the field bytes
	bytes map[string]int64
}

func (e *estimates) put(id string, bytes int64) {
	const maxUploads = 4096

	e.mu.Lock()
	defer e.mu.Unlock()
	if e.bytes == nil || len(e.bytes) >= maxUploads {
		e.bytes = map[string]int64{}
	}
	e.bytes[id] = bytes
}

func (e *estimates) get(id string) int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.bytes[id]
}
