package shardcache

import (
	"context"
	"errors"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
)

// sources returns the machines from which to fetch shards, in order of preference. A worker that keeps one of the
// shards comes first if it trains the job. Otherwise it comes last, because it may have been switched off long ago, and
// finding that out takes a while. The list of shards must have been loaded.
func (s *Source) sources(names ...string) []blobstore.Source {
	from := s.conf.From(names...)
	for _, name := range names {
		kept, ok := s.kept[name]
		if !ok {
			continue
		}
		if i := slices.IndexFunc(from, func(m blobstore.Source) bool { return m.Address == kept.Address }); i >= 0 {
			from = slices.Concat(from[i:i+1], from[:i], from[i+1:])
		} else {
			from = append(from, s.conf.Dial(kept)...)
		}
	}
	return from
}

// obtaining returns a function that gets a shard by calling fetch with the machines to ask. If no machine sends a kept
// shard, the function has a coordinator decode it again. It does not wait for the shard's worker to return.
func (s *Source) obtaining(name string, fetch func(context.Context, []blobstore.Source) error) func(context.Context) error {
	return s.retrying(func(ctx context.Context) error {
		err := fetch(ctx, s.sources(name))
		if _, kept := s.kept[name]; !kept || !errors.Is(err, blobstore.ErrAbsent) {
			return err
		}
		// Ask once more, because a change of the job's workers interrupts some transfers.
		err = fetch(ctx, s.sources(name))
		if errors.Is(err, blobstore.ErrAbsent) && s.conf.Remake(ctx, name, s.upcoming()) == nil {
			// The coordinator may soon evict the upcoming shards that it has decoded, so fetch them now.
			s.mu.Lock()
			s.restartPrefetchLocked()
			s.mu.Unlock()

			err = fetch(ctx, s.sources(name))
		}
		return err
	})
}

// upcoming returns the queued shards that are not in the cache, in the order in which they will be opened.
func (s *Source) upcoming() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(s.queue), func(name string) bool {
		return s.conf.Store.HasFile(blobstore.File{SHA256: name, Size: s.sizes[name]})
	})
}
