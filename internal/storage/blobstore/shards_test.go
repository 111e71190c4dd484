package blobstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// A deleted job's shards are dropped while a job with the same data stores them.
func TestShardsAreHeldWhileTheyArePut(t *testing.T) {
	s, path := newStore(t, 1<<20), filepath.Join(t.TempDir(), "shard")
	if err := os.WriteFile(path, []byte("records"), 0o600); err != nil {
		t.Fatal(err)
	}
	put := func() string {
		id, release, err := s.PutShards(t.Context(), []string{fmt.Sprintf("%x", sha256.Sum256([]byte("records")))}, func(string) string { return path })
		if err != nil {
			t.Fatal(err)
		}
		defer release()
		if !s.Has(id) {
			t.Fatal("the shards or their list are gone before their release")
		}
		return id
	}
	id := put()
	var dropping sync.WaitGroup
	defer dropping.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	dropping.Go(func() {
		for ctx.Err() == nil {
			_ = s.Drop(id) // only its effect on put counts
		}
	})
	for range 100 {
		put()
	}
}

// putShard adds a shard of zeros.
func putShard(t *testing.T, s *Store, size int) (id string, release func(), err error) {
	path, content := filepath.Join(t.TempDir(), "shard"), make([]byte, size)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return s.PutShards(t.Context(), []string{fmt.Sprintf("%x", sha256.Sum256(content))}, func(string) string { return path })
}

func TestShardsMayFillTheStore(t *testing.T) {
	s := newStore(t, 10_000)
	first, release, err := putShard(t, s, 9000)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := putShard(t, s, 2000); !errors.Is(err, ErrFull) || !s.Has(first) {
		t.Errorf("beyond the limit: error %v", err)
	}

	release()
	if _, _, err := putShard(t, s, 2000); err != nil || s.Has(first) {
		t.Errorf("released shards were not evicted; error %v", err)
	}
}

func TestAStoreOfTheWholeDiskTrimsOnlyOldUnneededFiles(t *testing.T) {
	s := newStore(t, 1000)
	s.Faults.Space = func() (free, total int64) { return 1 << 20, 1 << 20 }
	s.UseWholeDisk()
	id, release, err := putShard(t, s, 9000)
	if err != nil {
		t.Fatal(err)
	}

	later := time.Now().Add(2 * trimAge)
	err = s.Trim(1000, later)
	release()
	if err = errors.Join(err, s.Trim(1000, time.Now()), s.Trim(10_000, later)); err != nil || !s.Has(id) {
		t.Errorf("files were trimmed that are held, new or within the size; error %v", err)
	}
	if err := s.Trim(1000, later); err != nil || s.Used() > 1000 {
		t.Errorf("%d bytes are left; error %v", s.Used(), err)
	}
}

func TestNewShardsAreVerifiedWithoutHashing(t *testing.T) {
	cache, content := datacache.Dir(t.TempDir()), make([]byte, 100_000)
	ctx := t.Context()
	w := cache.NewShard()
	_, err := w.Write(content)
	if err = errors.Join(err, w.Commit(ctx)); err != nil {
		t.Fatal(err)
	}
	put := func() (hashed int64, err error) {
		s := newStore(t, 0)
		s.Cache = cache
		_, _, err = s.PutShards(ctx, []string{w.Name()}, cache.ShardPath)
		return s.sums.hashed.Load(), err
	}
	if hashed, err := put(); err != nil || hashed > 1000 {
		t.Errorf("hashed %d bytes; error %v", hashed, err)
	}

	content[7]++
	if err := os.WriteFile(cache.ShardPath(w.Name()), content, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := put(); !errors.Is(err, ErrDiffers) {
		t.Errorf("a damaged shard gives %v", err)
	}
}
