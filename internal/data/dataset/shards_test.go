package dataset

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/recordstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// fakeSource has a split that is too large for memory. Its shards are zeros, named by their numbers.
type fakeSource struct {
	m *shard.Manifest

	mu                sync.Mutex
	expected, opened  map[string]bool
	open, mostOpen    int
	unexpectedlyAsked []string
}

func newFakeSource() *fakeSource {
	const records, size = 1280, 64 << 10
	m := &shard.Manifest{Version: shard.Version, Format: "idx", Records: records, Window: 40, Shards: shard.Cut(records, size),
		Planes: []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: size}}, Fit: shard.Fit{Columns: []shard.Column{{Type: "number", Scale: 1}}}}
	for i := range m.Shards {
		m.Shards[i].SHA256 = fmt.Sprintf("%064x", i)
	}
	return &fakeSource{m: m, expected: map[string]bool{}, opened: map[string]bool{}}
}

func (s *fakeSource) Prefetch(names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, name := range names {
		s.expected[name] = true
	}
}

func (s *fakeSource) Open(_ context.Context, name string) (datacache.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.expected[name] {
		s.unexpectedlyAsked = append(s.unexpectedlyAsked, name)
	}
	s.open++
	s.opened[name], s.mostOpen = true, max(s.mostOpen, s.open)
	return s, nil
}

func (*fakeSource) ReadAt(b []byte, _ int64) (int, error) { return len(b), nil }

func (s *fakeSource) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open--
	return nil
}

func TestLoaderNeedsOnlyTheShardsOfItsLanes(t *testing.T) {
	from := newFakeSource()
	set, err := OpenShards(from.m, from)
	if err != nil {
		t.Fatal(err)
	}
	d := dealer(t, from.m, 8, 24)
	set.EndAt(d.StepsPerEpoch())
	l := set.Loader(t.Context(), d, []int{2, 5}, 0, 0, 2)
	records, err := drain(t.Context(), l)
	if l.Close(); err != nil || len(records) != 320 {
		t.Fatalf("read %d records, error %v; want a quarter of one epoch", len(records), err)
	}
	if len(from.expected) != 32 || len(from.opened) != 32 || len(from.unexpectedlyAsked) > 0 {
		t.Errorf("%d of 128 shards prefetched, %d opened, %v without notice; want 32", len(from.expected), len(from.opened), from.unexpectedlyAsked)
	}
	if from.mostOpen > 16 || from.open != 0 { // a step may span two windows of four shards in each lane
		t.Errorf("up to %d shards were open, and %d still are", from.mostOpen, from.open)
	}
}

// lostSource has no shard, and waits for one if it is told to.
type lostSource struct{ waits bool }

func (lostSource) Prefetch([]string) {}

func (s lostSource) Open(ctx context.Context, _ string) (datacache.File, error) {
	if s.waits {
		<-ctx.Done()
	}
	return nil, io.ErrClosedPipe
}

func TestLoaderWithoutItsShards(t *testing.T) {
	m := newFakeSource().m
	for _, waits := range []bool{false, true} {
		set, err := OpenShards(m, lostSource{waits})
		if err != nil {
			t.Fatal(err)
		}
		l := set.Loader(t.Context(), dealer(t, m, 2, 4), []int{0}, 0, 0, 1)
		if !waits {
			if _, err := l.Next(t.Context()); !errors.Is(err, io.ErrClosedPipe) {
				t.Errorf("got %v, want the error of the source", err)
			}
		}
		l.Close() // ends the wait
	}
}

// Shards of a split beyond the memory limit are read from their files.
func TestVariableColumnsFromShardFiles(t *testing.T) {
	s, cached := samples(t, 3000)["documents"], Decoding{Cache: t.TempDir()}
	m := s.inspect(t.Context(), t, cached).Manifests.Train
	large := *m
	large.Planes = slices.Clone(m.Planes)
	large.Planes[0].Total = recordstore.MemoryLimit * 2
	files, memory := recordstore.Stored(&large, cached.dir()), recordstore.Stored(m, cached.dir())
	defer files.Close()
	record := func(c *recordstore.Cursor, id int64) (b []byte, inFile bool) {
		table, at, err := c.Find(t.Context(), id)
		if err == nil {
			b, err = table.Columns[1].Record(make([]byte, 64), at)
		}
		if err != nil {
			t.Fatal(err)
		}
		return b, table.Columns[1].File != nil
	}
	a, b := files.NewCursor(), memory.NewCursor()
	for id := range m.Records {
		got, inFile := record(a, id)
		if want, _ := record(b, id); !bytes.Equal(got, want) || !inFile {
			t.Fatalf("record %d is %v (from a file: %v), want %v", id, got, inFile, want)
		}
	}
}
