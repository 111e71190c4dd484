package feed

import (
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	"github.com/lockstep-ml/lockstep/internal/testing/fedjob"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestReplayedBatchesAreCompared(t *testing.T) {
	const next, none = 10, -1
	var chain batchfile.Chain
	for step := range int64(next) {
		batch, _ := parse(fedjob.Batch(step))
		chain.Add(batch.Digest())
	}

	for name, c := range map[string]struct {
		replayed, changed int64 // the loader repeats this many steps, and the last
		chain             string
		refused, warned   bool
	}{
		"equal":                  {9, none, chain.All.String(), false, false},
		"corrected":              {9, 4, chain.All.String(), true, false},
		"corrected at the end":   {9, 9, chain.All.String(), true, false},
		"compared by the loader": {0, none, chain.All.String(), false, false},
		"changed by a callback":  {0, 9, chain.All.String(), false, true},
		"a partial replay":       {3, none, chain.All.String(), false, false},
		"an older cluster":       {0, none, "", false, false},
	} {
		var said strings.Builder
		f := New(nil, &said)
		wanted := &pb.PollFeedResponse{Next: next, Until: 15, LastSha256: chain.Last.String(), BatchesSha256: c.chain}
		if r := f.follow(wanted, &job.Spec{Steps: 20, FeedSteps: 10, GlobalBatch: 10}); r.Replay != (c.chain != "") {
			t.Errorf("%s: the request is %+v", name, r)
		}

		for step := range int64(next + 1) {
			switch {
			case step >= c.replayed && step < next-1:
			case step == c.changed:
				f.Put(step, fedjob.Batch(99))
			default:
				f.Put(step, fedjob.Batch(step))
			}
		}
		f.encoder.await(0)

		if refused := f.err != nil; refused != c.refused {
			t.Errorf("%s: got the error %v", name, f.err)
		}
		if warned := strings.Contains(said.String(), "different batches than before, at step 10"); warned != c.warned {
			t.Errorf("%s: printed %q", name, &said)
		}
		if continues := len(f.queue) == 1; continues == c.refused {
			t.Errorf("%s: %d batches are queued for the job", name, len(f.queue))
		}
	}
}
