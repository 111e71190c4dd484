package cluster

import (
	"fmt"
	"slices"
)

// A fed job gets its batches from its client during training. The coordinators buffer a sliding window of these
// batches. Steps are counted from 0, across epochs.
//
//	    durable checkpoint      the ring          Next
//	-----------|-------------------|---------------|------------> steps
//	  deleted  |       used        |     ahead     |  not sent
//
// The client appends batches until the window is full. Once the workers (the ring) have used half of the window, they
// save a checkpoint, whatever the job's checkpoint interval is, so that the used batches can be deleted. Workers that
// have reached Next in a full window have used all of it, so the client and the workers never wait for each other at
// once. If no checkpoint becomes durable, the leader discards the used batches after a deadline, so that the job can
// continue.
//
// The workers decide where the window begins. If they need a step outside of it, SeekFeed moves the window there, and
// the client follows. This one rule covers the start of a job, a resumed job, a rollback, a restored backup and lost
// files.

const (
	// minFeedWindow is the default size, in bytes, of the buffer for the training batches that a client sends. The
	// buffer may grow to feedPerCheckpoint times the size of the job's checkpoint if that is more.
	minFeedWindow     int64 = 2 << 30
	feedPerCheckpoint       = 4
	// maxFeedShards limits the number of buffered batch files, and thus the size of their list in the replicated state.
	maxFeedShards = 1024
	// minFeedAhead and maxFeedAhead bound the number of steps by which a client may send batches ahead of the workers.
	// Within these bounds, the client may be one epoch ahead.
	minFeedAhead, maxFeedAhead = 32, 1024
)

// Feed describes the window of batches that the coordinators buffer for a job whose client sends the batches. It is
// zero until the workers ask for the first batch, and after the job has ended.
type Feed struct {
	Open bool `json:"open"`
	// Next is the first step whose batch the client has not sent yet. Last is the hex digest of the batch for step
	// Next-1.
	Next int64  `json:"next"`
	Last string `json:"last,omitempty"`
	// Chain is a running hash, in hex, over all batches that precede step Next. It is empty if it is unknown.
	Chain string `json:"chain,omitzero" log:"6"`
	// Shards lists the files with the buffered batches. They cover consecutive steps, up to but not including Next.
	Shards []FeedShard `json:"shards,omitempty"`
}

// FeedShard is a file with the batches of the steps from First to End-1.
type FeedShard struct {
	First int64 `json:"first"`
	End   int64 `json:"end"`
	Blob  Blob  `json:"blob"`
}

// Shard returns the buffered file that holds the training batch for the given step, or nil.
func (f Feed) Shard(step int64) *FeedShard {
	if i := slices.IndexFunc(f.Shards, func(s FeedShard) bool { return s.First <= step && step < s.End }); i >= 0 {
		return &f.Shards[i]
	}
	return nil
}

// Reaches reports whether the batch of the given step is buffered, or is the next one that the client will send.
func (f Feed) Reaches(step int64) bool { return f.Open && (step == f.Next || f.Shard(step) != nil) }

// First returns the first step whose batch is buffered, or Next if no batch is buffered.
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

// dropBefore drops the files that contain only batches of steps before the given step.
func (f *Feed) dropBefore(step int64) {
	for len(f.Shards) > 0 && f.Shards[0].End <= step {
		f.Shards = f.Shards[1:]
	}
	if len(f.Shards) == 0 {
		f.Shards = nil // Use nil for an empty list, so that the job equals its copy restored from a snapshot.
	}
}

func (j *Job) globalStep(c Cursor) int64 { return int64(c.Epoch)*j.StepsPerEpoch + c.Step }

// FeedPlan is the flow control for a job whose client sends the batches. It specifies how far the client may send, and
// how far the workers may train.
type FeedPlan struct {
	// SendUntil and TrainUntil are exclusive step limits. The client may send the batches for all steps before
	// SendUntil. The workers may train all steps before TrainUntil, and must then ask the leader for a new limit.
	SendUntil, TrainUntil int64
	// Full means that the buffer accepts no more batches. Checkpoint means that the workers must store a durable
	// checkpoint, so that used batches can be deleted.
	Full, Checkpoint bool
	// FreeBytes is the remaining capacity of the batch buffer.
	FreeBytes int64
}

// PlanFeed computes how far the job's client may send batches, and how far its workers may train. step is the workers'
// next step, or -1 to use the position that they last reported. room is the free space of the blob store in bytes. The
// buffered batches take at most a quarter of that space, plus one file.
func (j *Job) PlanFeed(step, room int64) FeedPlan {
	f := j.Feed
	if step < 0 {
		step = j.globalStep(j.Reached)
	}
	// Clamp the step to the buffer, because a checkpoint may be ahead of the last reported step.
	step = min(max(step, f.First()), f.Next)

	// Compute the capacity of the batch buffer. The disk space that the buffered batches already occupy counts as
	// available.
	room += f.bytes()
	window := minFeedWindow
	if k := j.stored(); k != nil {
		window = max(window, min(feedPerCheckpoint*k.Bytes, (room-k.Bytes)/2)) // Leave space for the next checkpoint.
	}
	window = max(min(window, room/4), 1)
	ahead := min(max(j.StepsPerEpoch, minFeedAhead), maxFeedAhead)

	p := FeedPlan{SendUntil: f.Next, TrainUntil: min(f.Next, step+ahead/2), FreeBytes: max(window-f.bytes(), 0)}
	p.Full = f.bytes() >= window || len(f.Shards) >= maxFeedShards
	if f.Open && !p.Full {
		p.SendUntil = max(f.Next, step+ahead)
	}

	// Find the step at which the workers will have consumed half of the buffer's capacity. They must stop at that step
	// to ask for a new limit. If they have already reached it, they must save a checkpoint, so that the consumed
	// batches can be deleted.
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

// SeekFeed makes a job's client continue sending batches from Step. It empties the buffer of batches, unless Step is
// already buffered or is the next step to be sent.
type SeekFeed struct {
	Job        string `json:"job"`
	Generation uint64 `json:"generation"`
	Step       int64  `json:"step"`
	// Last is the hex digest of the batch for the step before Step. Chain is a running hash over all batches before
	// Step.
	Last  string `json:"last,omitempty"`
	Chain string `json:"chain,omitzero" log:"6"`
	// Discard deletes the buffered batches before Step, even though no durable checkpoint covers them.
	Discard bool `json:"discard,omitempty"`
}

func (*SeekFeed) kind() string { return "seek_feed" }

func (*SeekFeed) logVersion() uint32 { return 5 }

func (o *SeekFeed) apply(s *State, c Command) (string, error) {
	return s.change(o.Job, func(j *Job) error {
		if err := j.current(o.Generation); err != nil {
			return err
		}
		if !j.Fed {
			return fmt.Errorf("%w: cannot request the batch of step %d from a client, because this job reads its own data", ErrInvalid, o.Step)
		}
		if o.Step < 0 {
			return fmt.Errorf("%w: cannot request the batch of step %d from the client, because the step is negative", ErrInvalid, o.Step)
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

// AppendFeed records that a quorum of the coordinators has stored the next file of batches from a job's client.
type AppendFeed struct {
	Job   string    `json:"job"`
	Shard FeedShard `json:"shard"`
	// Last is the hex digest of the file's last batch. Chain is a running hash over all of the job's batches, up to and
	// including that last batch.
	Last  string `json:"last"`
	Chain string `json:"chain,omitzero" log:"6"`
	// Lease is the fencing token of the client that sent the file.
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
			return fmt.Errorf("%w: the uploaded shard contains no batches", ErrInvalid)
		}
		if !f.Open || o.Shard.First != f.Next || len(f.Shards) >= maxFeedShards {
			return fmt.Errorf("%w: the client uploaded the batch of step %d, but the job is not waiting for that batch now", ErrStale, o.Shard.First)
		}

		f.Shards = append(slices.Clip(f.Shards), o.Shard)
		f.Next, f.Last = o.Shard.End, o.Last
		f.Chain = o.Chain
		return nil
	})
}
