package blobstore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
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
