package filestore

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// Shards of images stay on the workers that decoded them. A job's list of shards names the worker for each of these
// kept shards, and only the list is replicated. The job is durable all the same, because every coordinator has its
// upload, and can decode a lost shard again (see jobcheck.Checker.Remake).
//
// A coordinator has a kept shard only if it has decoded that shard again. Such a copy is only a cache, so it may be
// evicted at any time.

// maxKept limits the memory of keptShards. It is enough for 16 TB of shards.
const maxKept = 1 << 18

// keptShards remembers which workers have decoded which shards for this node. It is not stored, so after a restart a
// new job has its images decoded again.
type keptShards struct {
	mu     sync.Mutex // guards byName
	byName map[string]blobstore.KeptShard
}

// NoteKept records that a worker has decoded a shard and keeps it.
func (k *keptShards) NoteKept(s blobstore.KeptShard) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.byName == nil || len(k.byName) >= maxKept {
		k.byName = map[string]blobstore.KeptShard{}
	}
	k.byName[s.SHA256] = s
}

// ForgetKept keeps later jobs from using any of the kept shards.
func (k *keptShards) ForgetKept() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.byName = nil
}

// partition separates the shards that workers keep from the others. A shard that is in the given cache counts as one
// of the others.
func (k *keptShards) partition(names []string, cache datacache.Dir) (kept []blobstore.KeptShard, others []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if s, ok := k.byName[name]; ok && !cache.HasShards([]string{name}) {
			kept = append(kept, s)
		} else {
			others = append(others, name)
		}
	}
	return kept, others
}

// AreKept reports whether workers have decoded all of these shards, and each is on a live worker or on this node.
func (s *Store) AreKept(names []string) bool {
	live := map[string]bool{}
	if workers := s.conf.Workers(); workers != nil {
		for _, w := range workers.Sample(math.MaxInt, "") {
			live[w.Worker] = true
		}
	}
	kept, others := s.partition(names, "")
	return len(others) == 0 && !slices.ContainsFunc(kept, func(k blobstore.KeptShard) bool { return !live[k.Worker] && !s.Blobs.HasFile(k.File) })
}

// LostWith returns the kept shards of a job that this node should decode again, now that a worker cannot find the one
// with the given name. The result is empty if this node has that shard.
//
// Each repair has to go through all data files, so there should be few repairs. The first one covers all shards of the
// same worker. If there is another loss, the second one covers all remaining shards. A repair takes at most half of the
// available disk space, so that the next one does not evict its shards before the workers have fetched them.
//
// If the lost shards do not fit on this node together, a shard that is decoded early would be evicted before a worker
// asks for it. The repair then covers only the upcoming shards, which the worker is about to fetch.
func (s *Store) LostWith(ctx context.Context, j *cluster.Job, name string, upcoming []string) (lost []blobstore.File, err error) {
	list, err := s.Blobs.FetchList(ctx, j.Shards, s.sources(nil), 0)
	if err != nil {
		return nil, err
	}
	has := func(k blobstore.KeptShard) bool { return s.Blobs.HasFile(k.File) }
	i := slices.IndexFunc(list.Kept, func(k blobstore.KeptShard) bool { return k.SHA256 == name })
	if i < 0 || has(list.Kept[i]) {
		return nil, nil
	}

	wanted, room := list.Kept[i], s.Blobs.Room()
	if wanted.Size > room {
		return nil, fmt.Errorf("%w: coordinator %s has too little disk space to rebuild a lost shard of the dataset. %s", blobstore.ErrFull, s.conf.ID, s.whatToDelete())
	}

	isRepeated := slices.ContainsFunc(list.Kept, has)
	var names []string
	var total int64
	candidates := map[string]blobstore.KeptShard{}
	for _, k := range list.Kept {
		if isRepeated || k.Worker == wanted.Worker {
			names, candidates[k.SHA256] = append(names, k.SHA256), k
			total += k.Size
		}
	}

	budget := room / 2
	if total > room/4*3 { // The last quarter is a margin for checkpoints and other jobs.
		// Each of the job's workers may have a repair that it has not fetched yet.
		names, budget = upcoming, budget/int64(max(len(j.Members), 1))
	}

	lost, budget = []blobstore.File{wanted.File}, budget-wanted.Size
	for _, name := range names {
		if k, ok := candidates[name]; ok && k != wanted && k.Size <= budget && !has(k) {
			lost, budget = append(lost, k.File), budget-k.Size
		}
	}
	return lost, nil
}
