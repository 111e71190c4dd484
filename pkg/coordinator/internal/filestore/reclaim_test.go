package filestore

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// setDisk gives the store a disk of its own, of which a twentieth must stay free.
func (m member) setDisk(free, total int64) {
	m.Blobs.Faults.Space = func() (int64, int64) { return free, total }
	m.conf.Faults = m.Blobs.Faults
}

// prepareShard starts a cache of prepared datasets with one shard.
func (m member) prepareShard(size int) (name, path string) {
	content := strings.Repeat("s", size)
	m.conf.Prepared, m.conf.KeepPrepared = m.g.t.TempDir(), false
	name = m.g.describe(content).SHA256
	path = datacache.Dir(m.conf.Prepared).ShardPath(name)
	m.g.must(os.WriteFile(path, []byte(content), 0o600))
	return name, path
}

func TestCheckingRoomOnlyCountsThePreparedCache(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		c1.setDisk(15_000, 100_000)
		_, shard := c1.prepareShard(20_000)
		check := func(size int, want error) {
			t.Helper()
			id, err := c1.Blobs.PutList(t.Context(), "/", []blobstore.Entry{{Path: "a", File: g.describe(strings.Repeat("a", size))}})
			g.must(err)
			if err := c1.CheckUploadRoom(t.Context(), id, func(_, _ *blobstore.List) int64 { return 0 }); !errors.Is(err, want) {
				t.Errorf("%d bytes: got %v, want %v", size, err, want)
			}
			_, err = os.Stat(shard)
			g.must(err)
		}

		check(40_000, blobstore.ErrFull)
		check(25_000, nil)
		defer c1.Preparing()()
		check(25_000, blobstore.ErrFull)
	})
}

func TestUnusedUploadsMakeRoomForAPreparation(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		id := c1.upload(strings.Repeat("a", minEstimated))
		unused := c1.put(strings.Repeat("u", 20_000))
		c1.setDisk(510_000, 10_000_000)

		for _, shards := range []int64{5000, 40_000, 25_000} { // they fit anyway, never, and after eviction
			c1.MakeRoomForShards(t.Context(), id, func(_, _ *blobstore.List) int64 { return shards })()
			if evicted := !c1.Blobs.HasFile(unused); evicted != (shards == 25_000) || !c1.Blobs.Has(id) {
				t.Errorf("%d bytes: evicted %v, and kept the job's upload %v", shards, evicted, c1.Blobs.Has(id))
			}
		}
	})
}

func TestShardsLeaveRoomForTwoCheckpoints(t *testing.T) {
	for state, want := range map[float64]bool{1000: true, 3000: false} {
		inGroup(t, func(t *testing.T, g *group) {
			c1, op := g.add("c1", 10_000, true), submission(1000)
			name, _ := c1.prepareShard(5000)
			op.Cost.StateBytes, op.TrainManifest = state, []byte(`{"shards": [{"sha256": "`+name+`"}]}`)

			release, err := c1.StoreShards(t.Context(), op)
			g.must(err)
			release()
			if stored := op.Shards != ""; stored != want || op.ModelBytes != 1000 {
				t.Errorf("checkpoints of %v bytes: stored %v, a model of %d bytes, notes %q", state, stored, op.ModelBytes, op.Notes)
			}
		})
	}
}

func TestFullDiskSparesARunningPreparation(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, content := g.add("c1", 0, true), strings.Repeat("a", 20_000)
		c1.setDisk(15_000, 100_000)
		_, shard := c1.prepareShard(20_000)
		survives := func() bool {
			_ = c1.Blobs.Put(t.Context(), g.describe(content), strings.NewReader(content)) // this disk stays full
			_, err := os.Stat(shard)
			return err == nil
		}

		done := c1.Preparing()
		during := survives()
		done()
		if after := survives(); !during || after {
			t.Errorf("the shard is kept during the preparation: %v, and after it: %v", during, after)
		}

		_, shard = c1.prepareShard(20_000)
		yesterday := time.Now().Add(-24 * time.Hour)
		g.must(os.Chtimes(shard, yesterday, yesterday))
		defer c1.Preparing()()
		if survives() {
			t.Error("a preparation keeps a shard that it does not use")
		}
	})
}
