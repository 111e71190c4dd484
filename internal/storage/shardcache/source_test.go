package shardcache

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const shardBytes = 10_000

// site is a coordinator with 20 shards, and the source of a worker whose cache holds 4.
type site struct {
	*Source
	pb.UnimplementedFilesServer
	t        *testing.T
	names    []string
	prepared datacache.Dir
	cache    string
	files    blobstore.Server

	down, offline atomic.Bool
	asked         atomic.Int32 // for shards
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func content(i int) []byte { return bytes.Repeat([]byte{byte(i)}, shardBytes) }

func (s *site) Fetch(r *pb.FetchRequest, stream pb.Files_FetchServer) error {
	if s.down.Load() {
		return status.Error(codes.Unavailable, "down")
	}
	if r.Files[0].Size == shardBytes {
		s.asked.Add(int32(len(r.Files)))
	}
	return s.files.Fetch(r, stream)
}

func onSite(t *testing.T, play func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, prepared: datacache.Dir(t.TempDir()), cache: t.TempDir()}
		for i := range 20 {
			s.names = append(s.names, fmt.Sprintf("%x", sha256.Sum256(content(i))))
			must(0, os.WriteFile(s.prepared.ShardPath(s.names[i]), content(i), 0o600))
		}
		s.files.Store = must(blobstore.NewStore(t.TempDir(), 0, nil))
		id, release, err := s.files.Store.PutShards(t.Context(), s.names, s.prepared.ShardPath)
		must(0, err)
		defer release()
		network, server := simnet.New(time.Millisecond), grpc.NewServer()
		pb.RegisterFilesServer(server, s)
		listener := network.Port("10.0.0.1").Listen("10.0.0.1:1")
		go func() { _ = server.Serve(listener) }()
		conn := must(grpc.NewClient("10.0.0.1:1", must(secure.DialOptions(secure.Config{Dialer: network.Port("10.0.0.2")}))...))
		s.Source = New(t.Context(), Config{
			List: id, Store: must(blobstore.NewStore(s.cache, 4*shardBytes+5000, nil)),
			From:    func(...string) []blobstore.Source { return []blobstore.Source{{Address: "c1", Conn: conn}} },
			Online:  func() bool { return !s.offline.Load() },
			Rebuild: func(context.Context) error { return errors.New("no data files") },
		})
		play(s)
		s.Close()
		conn.Close()
		server.Stop()
		time.Sleep(time.Second)
	})
}

// read opens a shard, and checks its content.
func (s *site) read(i int) datacache.File {
	s.t.Helper()
	f, err := s.Open(s.t.Context(), s.names[i])
	if err != nil {
		s.t.Errorf("shard %d: %v", i, err)
		return memoryFile{}
	}
	got := make([]byte, shardBytes)
	if _, err := f.ReadAt(got, 0); err != nil || !bytes.Equal(got, content(i)) {
		s.t.Errorf("shard %d differs: %v", i, err)
	}
	if used := s.conf.Store.Used(); used > s.conf.Store.Limit() {
		s.t.Errorf("the cache has %d bytes", used)
	}
	return f
}

func (s *site) path(i int) string { return filepath.Join(s.cache, "files", s.names[i]) }

func TestOpenShardsStayWhileOthersPassThrough(t *testing.T) {
	onSite(t, func(s *site) {
		defer s.read(0).Close()
		for i := 1; i < 20; i++ {
			s.read(i).Close()
		}
		if _, err := os.Stat(s.path(0)); err != nil || s.asked.Load() != 20 {
			s.t.Errorf("%d fetches; the open shard: %v", s.asked.Load(), err)
		}
	})
}

func TestPrefetchFillsTheRoomInOrder(t *testing.T) {
	onSite(t, func(s *site) {
		defer s.read(0).Close()
		s.Prefetch(s.names)
		time.Sleep(time.Second)
		s.down.Store(true)
		for i := 1; i < 4; i++ {
			s.read(i).Close()
		}
		if n := s.asked.Load(); n != 4 {
			s.t.Errorf("%d fetches, want 4", n)
		}
	})
}

func TestOpenJoinsAPrefetch(t *testing.T) {
	onSite(t, func(s *site) {
		s.Prefetch(s.names[:4])
		for i := range 4 {
			s.read(3 - i).Close()
		}
		if n := s.asked.Load(); n != 4 {
			s.t.Errorf("%d fetches, want 4", n)
		}
	})
}

func TestCacheTooSmallForAWindow(t *testing.T) {
	onSite(t, func(s *site) {
		for i := range 4 {
			defer s.read(i).Close()
		}
		want := blobstore.Bytes(20*shardBytes) + " in total; raise --shard-cache to about 0.01"
		if _, err := s.Open(s.t.Context(), s.names[4]); !errors.Is(err, ErrTooSmall) || !strings.Contains(err.Error(), want) {
			s.t.Error(err)
		}
	})
}

func TestDamagedShardIsFetchedAgain(t *testing.T) {
	onSite(t, func(s *site) {
		s.read(0).Close()
		must(0, os.WriteFile(s.path(0), content(1), 0o600))
		s.read(0).Close()
	})
}

func TestLocalShardsAreNotCopied(t *testing.T) {
	onSite(t, func(s *site) {
		s.conf.Local = []datacache.Dir{"", s.prepared}
		s.Prefetch(s.names)
		s.read(0).Close()
		if time.Sleep(time.Second); s.conf.Store.Used() > 0 {
			s.t.Error("the cache is not empty")
		}
	})
}

func TestWaitsHaveDeadlines(t *testing.T) {
	for offline, want := range map[bool]time.Duration{false: onlineTimeout, true: offlineTimeout} {
		onSite(t, func(s *site) {
			s.read(0).Close()
			s.down.Store(true)
			s.offline.Store(offline)
			began := time.Now()
			_, err := s.Open(s.t.Context(), s.names[1])
			if took := time.Since(began); !errors.Is(err, blobstore.ErrAbsent) || took < want || took > want+2*retryPause {
				s.t.Errorf("after %s, want %s: %v", took, want, err)
			}
		})
	}
}

func TestOpenOutlastsAnOutageOfTheCoordinators(t *testing.T) {
	onSite(t, func(s *site) {
		s.down.Store(true)
		s.offline.Store(true)
		time.AfterFunc(10*time.Minute, func() { s.offline.Store(false) })
		time.AfterFunc(10*time.Minute+5*time.Second, func() { s.down.Store(false) })
		s.read(0).Close()
	})
}

func TestSmallCacheWarnsBeforeAnyShardIsOpened(t *testing.T) {
	onSite(t, func(s *site) {
		warnings := 0
		s.conf.Warn = func(string) { warnings++ }
		for _, c := range [][2]int{{4, 0}, {5, 1}, {6, 1}} {
			s.Prefetch(s.names[:c[0]])
			time.Sleep(time.Minute)
			synctest.Wait()
			if warnings != c[1] {
				s.t.Errorf("%d warnings after a prefetch of %d shards", warnings, c[0])
			}
		}
	})
}

func TestAdviceCoversOpenAndQueuedShards(t *testing.T) {
	s := &Source{sizes: map[string]int64{"a": 1 << 30, "b": 1 << 30, "c": 2 << 30, "d": 6 << 30}, listBytes: 1, openBytes: 1 << 30, queue: []string{"b", "c"}}
	if got := s.adviceLocked("b"); !strings.Contains(got, "about 5 (in GiB; 10.01 holds all") {
		t.Error(got)
	}
}
