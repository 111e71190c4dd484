package cluster

import (
	"fmt"
	"slices"
)

// The window of batches that the coordinators keep for a fed job. Steps count from 0, across epochs.
//
//	    durable checkpoint      the ring          Next
//	-----------|-------------------|---------------|------------> steps
//	  deleted  |       used        |     ahead     |  not sent
//
// The client appends until the window is full. Once half of it is used, the ring saves a checkpoint, whatever its
// interval. A ring that has reached Next in a full window has used all of it, so the two never wait for each other.
// If no checkpoint becomes durable, the leader discards the used batches after a deadline, so that the job goes on.
//
// The ring decides where the window begins: if it needs a step outside, SeekFeed moves the window there, and the
// client follows. That one rule covers the start, a resumed job, a rollback, a restored backup and lost files.

const (
	// A window has minFeedWindow bytes, or feedPerCheckpoint times those of a checkpoint if that is more.
	minFeedWindow     int64 = 2 << 30
	feedPerCheckpoint       = 4
	// maxFeedShards bounds the size of a window in the state.
	maxFeedShards = 1024
	// The client may be one epoch ahead of the ring, within these bounds in steps.
	minFeedAhead, maxFeedAhead = 32, 1024
)

// Feed is the window of a fed job. It is zero until the ring asks for a batch, and after the job has ended.
type Feed struct {
	Open bool `json:"open"`
	// Next is the first step without a batch, and Last the hex digest of the batch before it.
	Next int64  `json:"next"`
	Last string `json:"last,omitempty"`
	// Chain is the hex hash chain of all batches before Next; empty if it is unknown.
	Chain string `json:"chain,omitzero" log:"6"`
	// Shards are consecutive, and end at Next.
	Shards []FeedShard `json:"shards,omitempty"`
}

// FeedShard is a file with the batches of the steps from First to End-1.
type FeedShard struct {
	First int64 `json:"first"`
	End   int64 `json:"end"`
	Blob  Blob  `json:"blob"`
}

// Shard returns the shard with the batch of a step, or nil.
func (f Feed) Shard(step int64) *FeedShard {
	if i := slices.IndexFunc(f.Shards, func(s FeedShard) bool { return s.First <= step && step < s.End }); i >= 0 {
		return &f.Shards[i]
	}
	return nil
}

// Reaches reports whether the window has the batch of a step, or gets it next.
func (f Feed) Reaches(step int64) bool { return f.Open && (step == f.Next || f.Shard(step) != nil) }

// First returns the first step of the window.
func (f Feed) First() int64 {
	if len(f.Shards) > 0 {
		return f.Shards[0].First
	}
	return f.Next
}

func (f Feed) blobs() (all []Blob) {
	for _, s := range f.Shards {
		all = append(all, s.Blob)
	}
	return all
}

func (f Feed) bytes() (sum int64) {
	for _, s := range f.Shards {
		sum += s.Blob.Size
	}
	return sum
}

// dropBefore drops the shards that end at a step or earlier.
func (f *Feed) dropBefore(step int64) {
	for len(f.Shards) > 0 && f.Shards[0].End <= step {
		f.Shards = f.Shards[1:]
	}
	if len(f.Shards) == 0 {
		f.Shards = nil // as in a restored snapshot
	}
}

func (j *Job) globalStep(c Cursor) int64 { return int64(c.Epoch)*j.StepsPerEpoch + c.Step }

// FeedPlan says what the client and the ring of a fed job may do next.
type FeedPlan struct {
	// SendUntil is the step before which the client stops. TrainUntil is the step before which the ring asks again.
	SendUntil, TrainUntil int64
	// Full means that the window takes no batches, and Checkpoint that the ring must make one durable.
	Full, Checkpoint bool
	// FreeBytes is the room that the window has left.
	FreeBytes int64
}

// PlanFeed returns the plan for a ring that takes a step next; -1 means that only its reports are known. room is the
// free space of the blob store in bytes. A window takes at most a quarter of it, and one more shard.
func (j *Job) PlanFeed(step, room int64) FeedPlan {
	f := j.Feed
	if step < 0 {
		step = j.globalStep(j.Reached)
	}
	step = min(max(step, f.First()), f.Next) // a checkpoint may be newer than the step that is known

	room += f.bytes()
	window := minFeedWindow
	if k := j.stored(); k != nil {
		window = max(window, min(feedPerCheckpoint*k.Bytes, (room-k.Bytes)/2)) // the next checkpoint must fit too
	}
	window = max(min(window, room/4), 1)
	ahead := min(max(j.StepsPerEpoch, minFeedAhead), maxFeedAhead)

	p := FeedPlan{SendUntil: f.Next, TrainUntil: min(f.Next, step+ahead/2), FreeBytes: max(window-f.bytes(), 0)}
	p.Full = f.bytes() >= window || len(f.Shards) >= maxFeedShards
	if f.Open && !p.Full {
		p.SendUntil = max(f.Next, step+ahead)
	}

	var bytes int64
	for i, s := range f.Shards {
		bytes += s.Blob.Size
		if 2*bytes < window && 2*(i+1) < maxFeedShards {
			continue
		}
		if s.End > step {
			p.TrainUntil = min(p.TrainUntil, s.End)
			break
		}
		p.Checkpoint = true
	}
	return p
}

// SeekFeed empties the window of a job and moves it to a step, unless it reaches that step already.
type SeekFeed struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Step       int64  `json:"step"`
	// Last and Chain are as in Feed.
	Last  string `json:"last,omitempty"`
	Chain string `json:"chain,omitzero" log:"6"`
	// Discard drops the shards before Step, although no durable checkpoint has passed them.
	Discard bool `json:"discard,omitempty"`
}

func (*SeekFeed) kind() string { return "seek_feed" }

func (*SeekFeed) logVersion() uint32 { return 5 }

func (o *SeekFeed) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if !j.Fed || o.Step < 0 {
			return fmt.Errorf("%w: it takes no batch for step %d", ErrInvalid, o.Step)
		}

		if !j.Feed.Reaches(o.Step) {
			j.Feed = Feed{Open: true, Next: o.Step, Last: o.Last, Chain: o.Chain}
			j.log(c.At, c.Node, "asks its client for the batches from step %d on", o.Step+1)
		}
		if o.Discard {
			j.Feed.dropBefore(o.Step)
			j.append(Event{At: c.At, Node: c.Node, Routine: true,
				Message: fmt.Sprintf("deletes the batches up to step %d without a durable checkpoint; if its workers are lost, the loader must repeat them", o.Step)})
		}
		return nil
	})
}

// AppendFeed records that a quorum of the coordinators has the next shard of a job.
type AppendFeed struct {
	Job   string    `json:"job"`
	Shard FeedShard `json:"shard"`
	// Last and Chain are as in Feed.
	Last  string `json:"last"`
	Chain string `json:"chain,omitzero" log:"6"`
	// Lease identifies the client that has sent the shard.
	Lease uint64 `json:"lease,omitzero" log:"6"`
}

func (*AppendFeed) kind() string { return "append_feed" }

func (*AppendFeed) logVersion() uint32 { return 5 }

func (o *AppendFeed) apply(s *State, _ Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if j.Call.Replaced(o.Lease) {
			return ErrReplaced
		}

		f := &j.Feed
		if o.Shard.End <= o.Shard.First || o.Shard.Blob.Size <= 0 {
			return fmt.Errorf("%w: an empty shard", ErrInvalid)
		}
		if !f.Open || o.Shard.First != f.Next || len(f.Shards) >= maxFeedShards {
			return fmt.Errorf("%w: it takes no batch for step %d now", ErrStale, o.Shard.First)
		}

		f.Shards = append(slices.Clip(f.Shards), o.Shard)
		f.Next, f.Last = o.Shard.End, o.Last
		f.Chain = o.Chain
		return nil
	})
}
