package dataset

import "slices"

// expected records the lanes and the range of steps for which a Loader or BatchReader has already requested shards.
// Shards are requested again only when reading leaves that range or the lanes change.
type expected struct {
	// allLanes is true if record lengths are read for all lanes of the global batch, and not only for the lanes being
	// loaded.
	allLanes           bool
	lanes              []int
	epoch, first, last int // the range covers steps first to last-1 of this epoch
}

// ended reports whether the given step is at or beyond the limit that Set.EndAt has set.
func (f *feed) ended(epoch, step int) bool {
	return f.end > 0 && epoch*f.sampler.StepsPerEpoch()+step >= f.end
}

// followWindows keeps the shard reader informed of which shards the lanes need, so that it can fetch those and release
// the others. Each lane reads from a shuffle window of a few shards, so the list changes only when a lane enters a new
// window. A Loader also prefetches the shards of each lane's next window.
func (f *feed) followWindows() {
	w, lanes := &f.expected, f.lanes
	known := w.allLanes && len(w.lanes) == f.sampler.Lanes() || !w.allLanes && slices.Equal(w.lanes, lanes)
	if f.reader.cursor.Settled() || known && f.epoch == w.epoch && w.first <= f.step && f.step < w.last {
		return
	}
	if w.allLanes {
		lanes = make([]int, f.sampler.Lanes())
		for i := range lanes {
			lanes[i] = i
		}
	}
	w.lanes, w.epoch, w.first, w.last = slices.Clone(lanes), f.epoch, f.step, f.sampler.StepsPerEpoch()
	var now, next []int
	untils := make([]int, len(lanes))
	for i, lane := range lanes {
		var shards []int
		shards, untils[i] = f.sampler.WindowShards(f.epoch, f.step, lane)
		now, w.last = append(now, shards...), min(w.last, untils[i])
	}
	for i, lane := range lanes {
		next = append(next, f.shardsAhead(untils[i], lane)...)
	}
	f.reader.cursor.Expect(now, next)
}

// shardsAhead returns the shards that a lane will need at a later step. It returns nil for a BatchReader, which does
// not prefetch, and if the Loader stops before that step.
func (f *feed) shardsAhead(step, lane int) []int {
	epoch := f.epoch
	if step == f.sampler.StepsPerEpoch() && f.sampler.Endless() {
		epoch, step = epoch+1, 0
	}
	if f.loader == nil || f.ended(epoch, step) {
		return nil
	}
	shards, _ := f.sampler.WindowShards(epoch, step, lane)
	return shards
}
