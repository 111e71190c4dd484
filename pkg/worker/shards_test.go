package worker

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/shard"
	"github.com/lockstep-ml/lockstep/pkg/worker/internal/disk"
)

// smallCache returns a cache of one byte, and the name of a shard that it lists.
func smallCache(t *testing.T) (_ *disk.Shards, name string) {
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "shard")
	content := []byte("records")
	name = fmt.Sprintf("%x", sha256.Sum256(content))
	large, err := blobstore.NewStore(dir, 0, nil)
	if err := errors.Join(err, os.WriteFile(file, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	list, release, err := large.PutShards(t.Context(), []string{name}, func(string) string { return file })
	if err != nil {
		t.Fatal(err)
	}
	release()

	small, err := blobstore.NewStore(dir, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	source := shardcache.New(t.Context(), shardcache.Config{List: list, Store: small, From: func(...string) []blobstore.Source { return nil }})
	t.Cleanup(source.Close)
	return &disk.Shards{Source: source}, name
}

func TestSmallCacheAdvisesPreshuffleWhereItHelps(t *testing.T) {
	cache, name := smallCache(t)
	for i, c := range []struct {
		spec   *job.Spec
		window int64
		want   bool
	}{
		{&job.Spec{Lanes: 4}, 10_000, true},
		{&job.Spec{Lanes: 4}, 445, false},
		{&job.Spec{Lanes: 32}, 10_000, false},
		{&job.Spec{Lanes: 4, Draws: 2}, 10_000, false},
		{&job.Spec{Lanes: 4, InOrder: true}, 10_000, false},
	} {
		m := &shard.Manifest{Records: 10_000, Window: c.window, Planes: []shard.Plane{{Type: shard.U8, Count: 3 * 224 * 224}}}
		s := jobShards{Shards: cache, work: new(activity), preshuffleHelps: preshuffleHelps(&prepare.Job{Spec: c.spec, Train: &prepare.Split{Manifest: m}})}
		s.generation.Store(new(context.Background()))
		_, err := s.Open(t.Context(), name)
		if !errors.Is(err, shardcache.ErrTooSmall) || strings.Contains(err.Error(), "`--set preshuffle=true`") != c.want || s.advise(nil) != nil {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

func TestEveryShardHasALaneThatReadsItFirst(t *testing.T) {
	const lanes, shardRecords = 4, 10
	m := &shard.Manifest{Version: shard.Version, Records: 20 * shardRecords, Window: 16, Planes: []shard.Plane{{Role: shard.RoleX, Type: shard.U8, Count: 1}}}
	for first := int64(0); first < m.Records; first += shardRecords {
		m.Shards = append(m.Shards, shard.Shard{First: first, Records: shardRecords, SHA256: fmt.Sprintf("%064x", first)})
	}
	sampler, err := shard.NewSampler(m, 1, lanes, 2*lanes)
	if err != nil {
		t.Fatal(err)
	}

	// Each lane reads five whole shards, so every record must be in a shard of the lane that reads it.
	j := &prepare.Job{Spec: &job.Spec{}, Train: &prepare.Split{Manifest: m, Dealer: sampler}}
	got := firstLanes(j)
	for step := range sampler.StepsPerEpoch() {
		for lane := range lanes {
			for _, record := range sampler.MicroBatch(nil, 0, step, lane) {
				if first, ok := got[m.Shards[record/shardRecords].SHA256]; !ok || int(first) != lane {
					t.Fatalf("lane %d reads record %d, but its shard is expected at lane %d", lane, record, first)
				}
			}
		}
	}

	j.Spec.InOrder = true
	if firstLanes(j) != nil {
		t.Error("a job whose lanes all read every shard has a first lane for some")
	}
}
