package store

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestSharedCacheEvictsLeastRecentlyUsed(t *testing.T) {
	const size, limit = 1000, 2500
	dir, now := t.TempDir(), time.Now()
	m := &shard.Manifest{Planes: []shard.Plane{{Type: shard.U8, Count: size}}}
	use := func(key string) bool {
		now = now.Add(time.Hour)
		table := (&Store{Cache: dir, Key: key}).Lookup(t.Context(), m.Planes, nil, now)
		return table != nil && table.Close() == nil
	}
	for _, key := range []string{"a", "b", "c"} {
		s := &Store{Cache: dir, Key: key}
		if err := s.MakeRoom(size, limit, now); err != nil {
			t.Fatal(err)
		}
		table, err := s.Fill(key, m, func(put func(...[]byte) error) error { return put(make([]byte, size)) })
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Publish(t.Context(), table, nil), table.Close()); err != nil {
			t.Fatal(err)
		}
		use(key)
		use("a")
	}
	if a, b, c := use("a"), use("b"), use("c"); !a || b || !c {
		t.Errorf("cached: a %v, b %v, c %v; want a and c", a, b, c)
	}
	if err := (&Store{Cache: dir}).MakeRoom(math.MaxInt64, limit, now); !errors.Is(err, ErrWrite) || !use("a") {
		t.Errorf("a table larger than the disk: got %v, want ErrWrite and no eviction", err)
	}
}
