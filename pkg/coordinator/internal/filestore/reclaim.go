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

// minEstimated is the size in bytes below which the shards of an upload are not worth an estimate.
const minEstimated = 1 << 20

// Preparing notes that the cache of prepared datasets is in use until done is called.
func (s *Store) Preparing() (done func()) {
	s.clearing.Lock()
	defer s.clearing.Unlock()
	if s.preparing.Add(1) == 1 {
		s.busySince.Store(time.Now().Unix())
	}
	return func() { s.preparing.Add(-1) }
}

type holdKey struct{}

// HoldShards returns the context of one preparation, for one goroutine. What its check keeps, the upload and the shards in the cache, stays
// until release is called, because no job names that yet. Before the check, the cache can still be emptied to make room for the job.
func (s *Store) HoldShards(ctx context.Context) (_ context.Context, release func()) {
	var releases []func()
	return context.WithValue(ctx, holdKey{}, &releases), func() {
		for _, release := range releases {
			release()
		}
	}
}

// releaseWithHold leaves a release to HoldShards, if ctx is from there. Otherwise it returns it.
func releaseWithHold(ctx context.Context, release func()) func() {
	releases, ok := ctx.Value(holdKey{}).(*[]func())
	if !ok {
		return release
	}
	*releases = append(*releases, release)
	return func() {}
}

// PreparingIn is Preparing, but lasts as long as a context from HoldShards.
func (s *Store) PreparingIn(ctx context.Context) (done func()) {
	return releaseWithHold(ctx, s.Preparing())
}

// MakeRoomForShards frees the disk space that CheckUploadRoom has counted for the shards of an upload. They are written
// outside the blob store, where nothing evicts its files. The upload is held until release is called, or as long as a context from HoldShards.
func (s *Store) MakeRoomForShards(ctx context.Context, id string, shardBytes func(some, whole *blobstore.List) int64) (release func()) {
	list, err := s.Blobs.FetchList(ctx, id, nil, 0)
	if err != nil { // opening the upload reports it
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
	s.freeRoom(need - s.preparedRoom()) // that cache evicts its own files
	if err := s.Blobs.FreeDisk(need); err != nil {
		s.log.Warn("cannot evict unused files", zap.Error(err))
	}
	return release
}

// reclaimable returns the bytes that reclaim can add to the room of the blob store.
func (s *Store) reclaimable() int64 { return s.preparedRoom() + s.losingBytes() }

// reclaim empties the cache of prepared datasets, and then deletes losing trials, as far as a number of bytes need it.
func (s *Store) reclaim(need int64) {
	if s.Blobs.Room() < need && s.preparedRoom() > 0 {
		s.clearPrepared()
	}
	s.freeRoomIfEnough(need)
}

// freeRoomIfEnough is freeRoom, but deletes no trial unless the bytes then fit.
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

// preparedRoom returns the room that clearPrepared would add to the blob store.
func (s *Store) preparedRoom() int64 {
	if s.conf.KeepPrepared {
		return 0
	}

	var bytes int64
	for _, e := range s.clearablePrepared() {
		hash, _, _ := strings.Cut(e.Name(), ".")
		info, err := e.Info()
		if err == nil && !s.Blobs.HasFile(blobstore.File{SHA256: hash, Size: info.Size()}) { // a stored shard is a hard link
			bytes += info.Size()
		}
	}
	return s.Blobs.Usable(bytes)
}

// clearablePrepared returns the files that clearPrepared would remove.
func (s *Store) clearablePrepared() (entries []fs.DirEntry) {
	if s.preparing.Load() == 0 {
		entries, _ = os.ReadDir(s.conf.Prepared) // it may not exist yet
		return entries
	}

	for _, f := range datacache.Dir(s.conf.Prepared).UnusedSince(time.Unix(s.busySince.Load(), 0)) {
		entries = append(entries, fs.FileInfoToDirEntry(f))
	}
	return entries
}

// estimates has the bytes of shards that CheckUploadRoom has counted for recent uploads. Only its
// request says how many images their archives hold.
type estimates struct {
	mu    sync.Mutex // guards bytes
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
