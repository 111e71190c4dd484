package dataset

import "slices"

// expected says for which steps and lanes a feed's cursor knows the shards to expect.
type expected struct {
	allLanes           bool // the feed reads the lengths of the records of all lanes
	lanes              []int
	epoch, first, last int // the steps first to last-1 of the epoch
}

// ended reports whether the feed stops before a step.
func (f *feed) ended(epoch, step int) bool {
	return f.end > 0 && epoch*f.sampler.StepsPerEpoch()+step >= f.end
}

// followWindows tells the cursor which shards to expect, whenever a lane enters another window.
// A Loader also names those of each lane's next window.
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

// shardsAhead returns the shards of a lane's windows at a later step, if a Loader will get there.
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
