package filestore

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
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
			if err := c1.ReadBatch(t.Context(), io.Discard, j, int64(step), batchfile.Lanes{Count: 1}); !errors.Is(err, want) {
				t.Errorf("step %d: %v, want %v", step, err, want)
			}
		}
	})
}

// The commit falls before each of the collector's looks at the state in turn.
func TestCollectionKeepsFileThatIsBeingCommitted(t *testing.T) {
	for look := range 3 {
		inGroup(t, func(t *testing.T, g *group) {
			c1 := g.add("c1", 0, true)
			id, err := g.propose(submission(0))
			f := c1.put("committed")
			g.must(errors.Join(err, c1.outputs.pin(id, f, []blobstore.File{f})))

			looks := 0
			c1.conf.Read = func(use func(*cluster.State)) {
				if looks == look {
					_, err := g.propose(&cluster.Stored{Job: id, Key: id, Blob: cluster.Blob(f)})
					g.must(err)
				}
				looks++
				g.read(use)
			}
			c1.outputs.collect()

			if looks <= look || !c1.Blobs.Keeps(f) {
				t.Errorf("after a commit before look %d of %d, the store keeps the file: %v", look+1, looks, c1.Blobs.Keeps(f))
			}
		})
	}
}

func TestRepairSkipsBatchesThatWereDropped(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, c2 := g.add("c1", 0, true), g.add("c2", 0, true)
		id, err := g.propose(submission(0))
		g.must(err)

		earlier := &cluster.Job{ID: id, Feed: cluster.Feed{Shards: []cluster.FeedShard{{End: 1, Blob: cluster.Blob(c1.put("used"))}}}}
		c2.outputs.repair(t.Context(), []*cluster.Job{earlier}, c2.Blobs.Keeps, nil)
		if copied := c2.Blobs.Pinned(); len(copied) > 0 {
			t.Errorf("it has copied %v", copied)
		}
	})
}
