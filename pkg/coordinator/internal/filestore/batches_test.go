package filestore

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/cluster"
)

func TestShardOfBatchesNeedsItsContent(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		f := c1.put("stored")
		for content, want := range map[string]error{"stored": nil, "others": blobstore.ErrDiffers, "": blobstore.ErrDiffers} {
			if err := c1.putSent(t.Context(), f, strings.NewReader(content)); !errors.Is(err, want) {
				t.Errorf("%q: %v, want %v", content, err, want)
			}
		}
	})
}

func TestBatchesThatCannotBeRead(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		j := &cluster.Job{Lanes: 1, Feed: cluster.Feed{Shards: []cluster.FeedShard{{End: 1, Blob: cluster.Blob(c1.put("text"))}}}}
		for step, want := range []error{cluster.ErrInvalid, cluster.ErrPhase} {
			if err := c1.ReadBatch(t.Context(), io.Discard, j, int64(step), nil); !errors.Is(err, want) {
				t.Errorf("step %d: %v, want %v", step, err, want)
			}
		}
	})
}
