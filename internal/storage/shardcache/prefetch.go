package shardcache

import (
	"context"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// batchBytes limits the total size of the shards in one prefetch request, although a single shard may be larger. The
// limit matters because Open waits for the whole request that contains its shard.
const batchBytes = 8 << 20

// Prefetch implements datacache.Source. The given shards are fetched before any that earlier calls have queued.
func (s *Source) Prefetch(names []string) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(s.conf.Local, func(dir datacache.Dir) bool { return dir.HasShards([]string{name}) })
	})
	if len(names) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	all, seen := slices.Concat(names, s.queue), map[string]bool{}
	s.queue = nil
	for _, name := range all {
		if !seen[name] && s.open[name] == 0 {
			s.queue, seen[name] = append(s.queue, name), true
		}
	}
	s.restartPrefetchLocked()
}

// restartPrefetchLocked makes the prefetcher request all queued shards that are missing, even if it has failed before.
func (s *Source) restartPrefetchLocked() {
	clear(s.tried)
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Forget clears the prefetch queue. Call it when the worker is assigned different lanes (slices of each batch), and
// therefore needs different shards.
func (s *Source) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = nil
}

func (s *Source) dequeueLocked(name string) {
	if i := slices.Index(s.queue, name); i >= 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
	}
}

// prefetch runs in the background, and fetches the queued shards until the source is closed. It ignores errors, because
// Open retries the shard and reports them.
func (s *Source) prefetch() {
	for {
		select {
		case <-s.wake:
		case <-s.ctx.Done():
			return
		}
		for s.ctx.Err() == nil && s.loadList(s.ctx) == nil {
			f := s.startBatch()
			if f == nil {
				break
			}
			<-f.done
		}
	}
}

// startBatch starts fetching the next queued shards that are missing and that fit into the cache. It returns nil if
// there are none.
func (s *Source) startBatch() *flight {
	s.mu.Lock()
	defer s.mu.Unlock()
	var fitting, batch []blobstore.File
	room := s.conf.Store.Limit() - s.openBytes
	for _, name := range s.queue {
		size, listed := s.sizes[name]
		room -= size
		if room < 0 && !s.warned && s.conf.Warn != nil {
			s.warned = true
			s.conf.Warn(s.adviceLocked(name))
		}
		if room < 0 || !listed {
			break
		}
		fitting = append(fitting, blobstore.File{SHA256: name, Size: size})
	}
	var names []string
	var bytes int64
	for _, f := range s.conf.Store.Missing(fitting) {
		if s.tried[f.SHA256] || s.flights[f.SHA256] != nil {
			continue
		}
		bytes += f.Size
		if bytes > batchBytes && len(batch) > 0 {
			break
		}
		batch, names, s.tried[f.SHA256] = append(batch, f), append(names, f.SHA256), true
	}
	if len(batch) == 0 {
		return nil
	}
	return s.startLocked(func(ctx context.Context) error {
		defer s.conf.Store.Hold(fitting...)()
		// Ignore the error: Open fetches the shard again, and reports any failure then.
		_ = s.conf.Store.FetchFiles(ctx, batch, s.sources(names...))
		return nil
	}, names...)
}
