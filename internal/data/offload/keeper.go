package offload

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/storage/cachebudget"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
)

// keeper writes the shards that a worker keeps, for one stream of tasks. Its methods may be called concurrently, but
// not for the same shard.
type keeper struct {
	dir    datacache.Dir
	budget *cachebudget.Budget

	mu   sync.Mutex // guards the fields below
	room int64      // the number of bytes that further shards may take
	open map[int64]*partialShard
}

type partialShard struct {
	*datacache.ShardWriter
	missing int64 // the number of bytes that are still to come
}

// newKeeper returns a keeper that uses at most a quarter of the budget. The journal may take half of it, and the rest
// is left for training.
func newKeeper(dir datacache.Dir, budget *cachebudget.Budget) *keeper {
	_, limit := budget.Usage()
	return &keeper{dir: dir, budget: budget, room: limit / 4, open: map[int64]*partialShard{}}
}

// take moves the pixels from the output of a task to the task's shard, and returns the remaining output. After the last
// piece, it also returns the shard's name.
func (k *keeper) take(ctx context.Context, p Piece, output []byte) (rest []byte, name string, err error) {
	results, err := UnpackResults(output)
	if err != nil || slices.ContainsFunc(results, Result.isBroken) { // The leader gives up a shard with a broken image.
		return output, "", err
	}
	s := k.shard(p)
	if s == nil {
		return nil, "", datacache.ErrNoRoom
	}

	for i := range results {
		_, _ = s.Write(results[i].Pixels) // Ignore the error: Commit returns it.
		s.missing -= int64(len(results[i].Pixels))
		results[i].Pixels = nil
	}
	if len(p.End) > 0 {
		if s.missing != int64(len(p.End)) {
			return nil, "", errors.New("cannot store a shard of encoded images, because some of its data did not arrive")
		}
		if name, err = finish(ctx, s.ShardWriter, p.End); err != nil {
			return nil, "", err
		}
	}
	rest, err = PackResults(results)
	return rest, name, err
}

// shard returns the shard to which a piece belongs, and begins that shard if necessary. It returns nil if there is no
// space for a new shard.
func (k *keeper) shard(p Piece) *partialShard {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.open[p.Shard] == nil && p.Bytes <= k.room {
		k.room -= p.Bytes
		k.budget.MakeRoom(p.Bytes)
		k.open[p.Shard] = &partialShard{k.dir.NewShard(), p.Bytes}
	}
	return k.open[p.Shard]
}

// close deletes the unfinished shards. No call of take may be running.
func (k *keeper) close() {
	for _, s := range k.open {
		s.Discard()
	}
}
