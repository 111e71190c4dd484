package offload

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/lockstep-ml/lockstep/internal/base/panics"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// Decoded images are usually larger than their files. If workers returned the pixels, the leader's link would carry
// them twice before the first step: in from the workers that decoded them, and out to the workers that train. Instead,
// the leader sends all files of one shard to the same worker, in the order of the shard's records. That worker appends
// the pixels to a file on its own disk (keeper.go), and returns only the measurements of each image and the shard's name.

const (
	// MinKeptBytes is the size of the smallest split whose shards are worth keeping. A Queue would not send any part of
	// a smaller split to other machines either.
	MinKeptBytes = localBatches * batchCost
	// maxKeepAttempts is the number of workers that may fail at a shard before this machine writes it.
	maxKeepAttempts = 3
	// nameBytes is the length of a shard's name, which is its SHA-256 in hexadecimal.
	nameBytes = 2 * sha256.Size
)

// ErrUnreadable means that an image cannot be read or decoded, so its shard cannot be written. The caller should
// decode the images with a Queue instead, which reports each of them.
var ErrUnreadable = errors.New("an image cannot be read")

// Keepers describes the workers that keep the shards which they decode.
type Keepers interface {
	// KeeperThreads returns the total number of threads of the idle workers that may keep shards.
	KeeperThreads() int
	// AreKept reports whether the cluster still has all of these shards, which workers have decoded earlier.
	AreKept(names []string) bool
}

type keepersKey struct{}

// WithKeepers returns a context in which the machines of a Pool (see [With]) may keep shards.
func WithKeepers(ctx context.Context, k Keepers) context.Context {
	return context.WithValue(ctx, keepersKey{}, k)
}

// CanKeep reports whether there are workers for [Keep]. They must have at least as many threads as this machine,
// because this machine does not help them.
func CanKeep(ctx context.Context, threads int) bool {
	k, ok := ctx.Value(keepersKey{}).(Keepers)
	return ok && ctx.Value(poolKey{}) != nil && k.KeeperThreads() >= threads
}

// AreKept implements [Keepers.AreKept] for the workers in ctx, if there are any.
func AreKept(ctx context.Context, names []string) bool {
	k, ok := ctx.Value(keepersKey{}).(Keepers)
	return ok && k.AreKept(names)
}

// Piece marks a task whose pixels the worker appends to a shard. It is zero for all other tasks. The pieces of a shard
// run one at a time, on the same worker.
type Piece struct {
	Shard int64 // a positive number that identifies the shard among those that are being written
	Bytes int64 // the size of the whole shard
	// End is set only in the last piece, and holds the bytes that follow the pixels. The result of that piece ends in
	// the shard's name.
	End []byte
}

// Shard is a shard of images that is to be written. It consists of the pixels of all images, followed by End.
type Shard struct {
	Images int
	Read   func(i int) (*Image, error)
	End    []byte
	Bytes  int64

	// Keep and Write set the following fields. The results have no pixels, but are measured (see Image.Measure).
	Name    string
	Results []Result
}

func (s *Shard) item(i int) (Item, error) {
	image, err := s.Read(i)
	if err != nil {
		return Item{}, errors.Join(ErrUnreadable, err)
	}
	image.Measure = true
	return Item{Image: image}, nil
}

// Keep makes other machines write and keep the shards, which requires that [CanKeep] is true. Shards that no machine
// can keep, for example because the disks are too small, are written to dir.
func Keep(ctx context.Context, threads int, dir datacache.Dir, shards []*Shard, finished func(*Shard)) error {
	g, keeping := errgroup.WithContext(ctx)
	q := NewQueue(keeping, threads)
	defer q.Close()
	q.limitMemory()

	// Give each remote thread two shards, so that it stays busy while a piece is on the network. On its way out, a
	// piece is in memory up to four times.
	slots := 2 * ctx.Value(keepersKey{}).(Keepers).KeeperThreads()
	pieceBytes := 4 * (batchCost + shards[0].Bytes/int64(shards[0].Images))
	g.SetLimit(max(min(slots, int(q.room/pieceBytes)), 1))
	q.pool.sample.grow(slots)

	for _, s := range shards {
		g.Go(func() (err error) {
			defer panics.Catch(&err)
			for attempt := 0; attempt < maxKeepAttempts && s.Name == "" && err == nil; attempt++ {
				err = q.keep(s)
			}
			if s.Name != "" {
				finished(s)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return Write(ctx, threads, dir, slices.DeleteFunc(slices.Clone(shards), func(s *Shard) bool { return s.Name != "" }), finished)
}

// keep sends the images of a shard to one other machine, piece by piece. If that machine fails, keep returns nil and
// leaves s.Name empty.
func (q *Queue) keep(s *Shard) error {
	piece := Piece{Shard: q.pool.shards.Add(1), Bytes: s.Bytes}
	s.Results = nil
	for q.ctx.Err() == nil {
		var items []Item
		for cost := 0; cost < batchCost && piece.End == nil; {
			item, err := s.item(len(s.Results) + len(items))
			if err != nil {
				return err
			}
			items, cost = append(items, item), cost+item.cost()
			if len(s.Results)+len(items) == s.Images {
				piece.End = s.End
			}
		}

		results, output := q.send(items, piece)
		if results == nil {
			return nil
		}
		if err := q.check(items, results); err != nil {
			return err
		}
		if slices.ContainsFunc(results, Result.isBroken) {
			return ErrUnreadable
		}
		s.Results = append(s.Results, results...)
		if piece.End != nil {
			s.Name = string(output[max(len(output)-nameBytes, 0):])
			return nil
		}
	}
	return q.ctx.Err()
}

// Write writes the shards to dir, and calls finished after each. If dir has no space for a shard, the shard is only
// hashed.
func Write(ctx context.Context, threads int, dir datacache.Dir, shards []*Shard, finished func(*Shard)) error {
	var size int64
	for _, s := range shards {
		size += s.Bytes
	}
	if dir.MakeRoom(size, nil) != nil {
		dir = ""
	}

	q := NewQueue(ctx, threads)
	defer q.Close()
	w := dir.NewShard()
	defer func() { w.Discard() }()
	for _, s := range shards {
		s.Results = nil
		add := func(results []Result) error {
			r := results[0]
			if r.isBroken() {
				return ErrUnreadable
			}
			_, _ = w.Write(r.Pixels) // Ignore the error: Commit returns it.
			r.Pixels = nil
			s.Results = append(s.Results, r)
			if len(s.Results) == s.Images {
				s.Name, _ = finish(ctx, w, s.End) // Ignore the error: whoever needs the shard finds that it is missing.
				w = dir.NewShard()
				finished(s)
			}
			return nil
		}
		for i := range s.Images {
			item, err := s.item(i)
			if err == nil {
				err = q.Add(add, item)
			}
			if err != nil {
				return err
			}
		}
	}
	return q.Flush()
}

// finish writes the last bytes of a shard, and adds the shard to its cache.
func finish(ctx context.Context, w *datacache.ShardWriter, end []byte) (name string, err error) {
	defer w.Discard()
	_, _ = w.Write(end) // Ignore the error: Commit returns it.
	return w.Name(), w.Commit(ctx)
}
