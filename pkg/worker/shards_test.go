package worker

import (
	"errors"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/shardcache"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func TestSmallCacheAdvisesPreshuffleWhereItHelps(t *testing.T) {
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
		s := jobShards{preshuffleHelps: preshuffleHelps(&prepare.Job{Spec: c.spec, Train: &prepare.Split{Manifest: m}})}
		err := s.advise(shardcache.ErrTooSmall)
		if !errors.Is(err, shardcache.ErrTooSmall) || strings.Contains(err.Error(), "`--set preshuffle=true`") != c.want || s.advise(nil) != nil {
			t.Errorf("case %d: %v", i, err)
		}
	}
}
