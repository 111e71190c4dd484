package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
)

func fedJob(t *testing.T) (*State, string) {
	s, id := running(t)
	s.jobs[id].Fed, s.jobs[id].StepsPerEpoch = true, 500
	must(t, s, &SeekFeed{Job: id, Generation: s.jobs[id].Generation})
	return s, id
}

func appendOf(id string, first, steps, bytes int64) *AppendFeed {
	return &AppendFeed{Job: id, Shard: FeedShard{first, first + steps, Blob{fmt.Sprint("batches ", first), bytes}}}
}

// Client and ring act in any order, and checkpoints come only on request.
func TestFeedWindowIsBoundedAndNeverStuck(t *testing.T) {
	for _, largest := range []int64{100, 40 << 20, 5 << 30} {
		s, id := fedJob(t)
		random := rand.New(rand.NewPCG(1, uint64(largest)))
		for step := int64(0); step < 3*maxFeedShards; {
			j := s.jobs[id]
			p := j.PlanFeed(step, random.Int64N(100<<30))
			sends, trains := p.SendUntil > j.Feed.Next, p.TrainUntil > step
			if !sends && !trains && !p.Checkpoint || j.Feed.bytes() > minFeedWindow+largest || !j.Feed.Reaches(step) {
				t.Fatalf("at step %d with %d bytes up to step %d: %+v", step, j.Feed.bytes(), j.Feed.Next, p)
			}

			switch {
			case sends && random.IntN(2) == 0:
				must(t, s, appendOf(id, j.Feed.Next, 1+random.Int64N(2), 1+random.Int64N(largest)))
			case trains:
				step++
			case !sends:
				must(t, s, &Stored{Job: id, Key: j.Key, Blob: Blob{"checkpoint", 1}, Cursor: &Cursor{int32(step / 500), step % 500}})
			}
		}
	}
}

func TestFeedTakesOnlyTheNextShard(t *testing.T) {
	s, id := fedJob(t)
	refuses := func(op Op) {
		t.Helper()
		if _, err := s.Apply(Command{Op: op}); !errors.Is(err, ErrStale) {
			t.Errorf("%+v: %v", op, err)
		}
	}

	must(t, s, appendOf(id, 0, 5, 1))
	refuses(appendOf(id, 0, 5, 1))
	refuses(appendOf(id, 6, 5, 1))
	refuses(&SeekFeed{Job: id, Generation: 99, Step: 20})

	must(t, s, &Cancel{Job: id})
	refuses(appendOf(id, 0, 5, 1))
	if left := s.jobs[id].Blobs(); len(left) > 0 {
		t.Errorf("the cancelled job keeps %v", left)
	}
}

func TestCheckpointDoesNotLetTheClientRunAhead(t *testing.T) {
	s, id := fedJob(t)
	must(t, s, appendOf(id, 0, 10, 1))
	must(t, s, appendOf(id, 10, 490, 1))
	must(t, s, &Stored{Job: id, Key: s.jobs[id].Key, Blob: Blob{"checkpoint", 1}, Cursor: &Cursor{Step: 10}})

	if p := s.jobs[id].PlanFeed(0, 1<<40); p.SendUntil != 510 {
		t.Errorf("%+v, want one epoch after the checkpoint", p)
	}
}

func TestFeedWindowLeavesRoomForTheNextCheckpoint(t *testing.T) {
	const store, checkpoint, shard = 100 << 30, 45 << 30, 64 << 20
	s, id := fedJob(t)
	must(t, s, &Stored{Job: id, Key: s.jobs[id].Key, Blob: Blob{"checkpoint", checkpoint}, Cursor: &Cursor{}})

	room := int64(store - checkpoint)
	for ; !s.jobs[id].PlanFeed(0, room).Full; room -= shard {
		must(t, s, appendOf(id, s.jobs[id].Feed.Next, 1, shard))
	}
	if room < checkpoint {
		t.Errorf("a full window leaves %d GiB", room>>30)
	}
}
