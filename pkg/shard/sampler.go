package shard

import (
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Sampler determines which records each lane uses in each step of each epoch. A lane is a fixed slice of every global
// batch.
//
// The results depend only on the arguments of the constructor ([NewSampler], [Sequential] or [ForRecords]) and of
// configuration methods such as [Sampler.SetEpochs]. Apart from those, a Sampler only caches its latest permutations.
// It is safe for concurrent use.
type Sampler struct {
	shards []Shard
	// records is the number of records from which one epoch draws. It is less than the dataset's size if SetEpochs has
	// divided the records into several parts.
	records int64
	draws   int
	window  int64
	// unshuffledWindow is the number of records per window if the sampler does not shuffle. It then only limits how
	// many shards are open at once.
	unshuffledWindow int64
	seed             uint64
	lanes            int
	batch            int
	shuffle          bool
	sticky           bool // If set, every epoch reuses the first epoch's shard order; see KeepLanes.
	ordered          bool // If set, the records are used in their stored order.
	dropLast         bool
	firstEpoch       int // the epoch at which sampling starts; see StartAt
	firstStep        int

	mu     sync.Mutex // guards the fields below
	stream *stream    // the cached shard order of the latest epoch
	perm   []laneWindow
	orders []laneOrder // the cached order in which each lane visits its shuffle windows; used only with KeepLanes
}

// stream is the sequence of one epoch's records before they are shuffled within windows. It consists of the shards,
// concatenated in that epoch's order.
type stream struct {
	epoch int
	first int64 // the first record that the epoch uses; the epoch's range may begin and end in the middle of a shard
	order []int // the shard numbers, in the order in which the epoch reads them
	// start[i] is the position in the stream at which shard order[i] begins. The last entry is the length of the
	// stream.
	start []int64
}

// laneWindow caches the permutation of the window of records that one lane is currently reading.
type laneWindow struct {
	epoch  int
	number int64 // the index of the cached shuffle window, or -1 if nothing is cached yet
	at     []int32
}

// laneOrder caches the order in which one lane visits its windows of records in one epoch.
type laneOrder struct {
	epoch   int
	windows []int64
	// last is the position in the visiting order at which the lane reads its highest-numbered window. That window may
	// be shorter than the others.
	last int64
}

// NewSampler returns a sampler for a training set. It shuffles the records anew in each epoch, in an order that seed
// determines. globalBatch is the number of records per step. Each batch is divided into the given number of fixed
// slices (lanes), so globalBatch must be at least lanes.
func NewSampler(m *Manifest, seed uint64, lanes, globalBatch int) (*Sampler, error) {
	d, err := Sequential(m, lanes, globalBatch)
	if err != nil {
		return nil, err
	}
	d.seed, d.shuffle = seed, true
	d.window = m.Window
	return d, nil
}

// Sequential returns a sampler for evaluation, which makes one pass without shuffling. It cuts the records into one
// contiguous piece per lane (a fixed slice of the global batch), and lane v reads piece v in order. All epochs are the
// same.
func Sequential(m *Manifest, lanes, globalBatch int) (*Sampler, error) {
	if err := m.Validate(); err != nil {
		return nil, err
	}
	return newSampler(m.Shards, m.Records, min(m.Window, WindowFor(m.RecordBytes())), lanes, globalBatch)
}

func newSampler(shards []Shard, records, window int64, lanes, globalBatch int) (*Sampler, error) {
	if lanes < 1 || globalBatch < lanes {
		return nil, fmt.Errorf("a global batch of %d records cannot be split into %d lanes (slices of the batch), because each lane needs at least one record", globalBatch, lanes)
	}
	d := &Sampler{shards: shards, records: records, draws: 1, window: window, unshuffledWindow: window, lanes: lanes, batch: globalBatch}
	d.perm = make([]laneWindow, lanes)
	for i := range d.perm {
		d.perm[i].number = -1
	}
	return d, nil
}

// Lanes returns the number of lanes, the fixed slices into which every global batch is divided.
func (d *Sampler) Lanes() int { return d.lanes }

// Records returns the number of records in the manifest.
func (d *Sampler) Records() int64 { return d.records * int64(d.draws) }

// Endless reports whether the sampler provides any number of epochs, as for training. A sampler for evaluation provides
// only one epoch.
func (d *Sampler) Endless() bool { return d.shuffle || d.ordered }

// StepsPerEpoch returns the number of steps per epoch. The last step may have a smaller batch.
func (d *Sampler) StepsPerEpoch() int {
	b := int64(d.batch)
	return int((d.EpochRecords() + b - 1) / b)
}

// StepRecords returns the size of the global batch in the given step.
func (d *Sampler) StepRecords(step int) int {
	lo, hi := d.positions(step)
	return int(hi - lo)
}

// LaneCount returns how many records of the given step's batch belong to the given lane.
func (d *Sampler) LaneCount(step, lane int) int {
	lo, hi := d.uses(step, lane)
	return int(hi - lo)
}

// MaxLaneCount returns the largest number of records that one lane can have in one step.
func (d *Sampler) MaxLaneCount() int {
	most := int(min(d.records, int64(d.batch)))
	return (most + d.lanes - 1) / d.lanes
}

// positions returns the range [lo, hi) of the epoch's record positions that a step covers. The range is empty if the
// epoch has no such step.
func (d *Sampler) positions(step int) (lo, hi int64) {
	if step < 0 || step >= d.StepsPerEpoch() {
		return 0, 0
	}
	lo = int64(d.firstStep+step) * int64(d.batch)
	return lo, min(lo+int64(d.batch), d.records)
}

// uses returns the range [lo, hi) of a lane's records that the given step consumes. The lane's records are numbered
// from 0, in the order in which the epoch uses them.
func (d *Sampler) uses(step, lane int) (lo, hi int64) {
	if lane < 0 || lane >= d.lanes {
		return 0, 0
	}
	a, b := d.positions(step)
	return d.upTo(a, lane), d.upTo(b, lane)
}

// upTo returns how many of the first p records of an epoch go to the given lane (slice of the global batch). Records
// are dealt to the lanes round-robin.
func (d *Sampler) upTo(p int64, lane int) int64 {
	v := int64(d.lanes)
	return (p + v - 1 - int64(lane)) / v
}

// piece returns the start and the length of the contiguous part of the epoch's record stream that a lane reads.
func (d *Sampler) piece(lane int) (lo, n int64) {
	v := int64(d.lanes)
	l := int64(lane)
	// Add up the records of all earlier lanes. With v lanes, each lane has d.records/v records, and the first
	// d.records%v lanes have one more.
	lo = l*(d.records/v) + min(l, d.records%v)
	return lo, d.upTo(d.records, lane)
}

// MicroBatch returns the numbers of the records that a lane (a fixed slice of the global batch) uses in the given epoch
// and step, in the order of their use. It reuses the memory of dst. The result is empty if the step or the lane does
// not exist.
func (d *Sampler) MicroBatch(dst []int64, epoch, step, lane int) []int64 {
	dst = dst[:0]
	epoch += d.firstEpoch
	lo, hi := d.uses(step, lane)
	// If the sampler does not shuffle, compute each record's number directly from its position in the epoch.
	for ; d.ordered && lo < hi; lo++ {
		dst = append(dst, d.drawStart(epoch)+lo*int64(d.lanes)+int64(lane))
	}
	if lo == hi {
		return dst
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	start, n := d.piece(lane)
	s := d.streamLocked(epoch)
	// The micro-batch may span several shuffle windows, so handle one window at a time.
	for i := lo; i < hi; {
		w, begin := d.locateLocked(epoch, lane, i, n)
		first := w * d.window
		size := min(d.window, n-first)
		perm := d.windowLocked(epoch, lane, w, size)
		for end := min(hi, begin+size); i < end; i++ {
			at := i - begin
			if perm != nil {
				at = int64(perm[at])
			}
			dst = append(dst, s.record(d.shards, start+first+at))
		}
	}
	return dst
}

// locateLocked finds the shuffle window from which a lane takes its i-th record in an epoch. n is the lane's number of
// records per epoch.
//
// It returns the window's index, and how many records the lane uses before it enters that window. A lane visits its
// windows in order, except that KeepLanes permutes them after the first epoch.
func (d *Sampler) locateLocked(epoch, lane int, i, n int64) (w, begin int64) {
	slot := i / d.window
	if !d.sticky || !d.shuffle || epoch == 0 {
		return slot, slot * d.window
	}
	count := (n + d.window - 1) / d.window
	o := &d.orders[lane]
	if o.epoch != epoch {
		o.epoch, o.windows = epoch, o.windows[:0]
		for w := range count {
			o.windows = append(o.windows, w)
		}
		philox.New(d.seed, philox.Shards, epoch, 1, lane).Shuffle(int(count), func(i, j int) {
			o.windows[i], o.windows[j] = o.windows[j], o.windows[i]
		})
		o.last = int64(slices.Index(o.windows, count-1))
	}
	// The highest-numbered window may be shorter than the others. Compute by how many records, because every window
	// that the lane visits after it begins that much earlier.
	missing := count*d.window - n
	if after := (i + missing) / d.window; after > o.last {
		return o.windows[after], after*d.window - missing
	}
	return o.windows[slot], slot * d.window
}

// LaneShards returns the numbers of the shards that a lane reads in an epoch, in that epoch's shard order.
func (d *Sampler) LaneShards(epoch, lane int) []int {
	if lane < 0 || lane >= d.lanes {
		return nil
	}
	lo, n := d.piece(lane)
	if n == 0 {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.streamLocked(d.firstEpoch + epoch)
	if d.ordered {
		return slices.Clone(s.order)
	}
	first, last := s.find(lo), s.find(lo+n-1)
	return append([]int(nil), s.order[first:last+1]...)
}

// WindowShards returns the shards that a lane (a fixed slice of the global batch) needs for a step, in the epoch's
// shard order. Records are shuffled within windows, so these are all shards that overlap the windows which the step
// reads.
//
// The second result is the first later step that reads another window, or StepsPerEpoch if there is no such step.
func (d *Sampler) WindowShards(epoch, step, lane int) (shards []int, until int) {
	epoch += d.firstEpoch
	lo, hi := d.uses(step, lane)
	if lo == hi { // A lane can be without records only in the last step of an epoch.
		return nil, d.StepsPerEpoch()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ordered {
		return d.orderedShardsLocked(epoch, step)
	}
	start, n := d.piece(lane)
	s := d.streamLocked(epoch)
	for lo < hi {
		w, begin := d.locateLocked(epoch, lane, lo, n)
		first := w * d.window
		size := min(d.window, n-first)
		shards = append(shards, s.order[s.find(start+first):s.find(start+first+size-1)+1]...)
		lo = begin + size
	}
	if lo == n {
		return shards, d.StepsPerEpoch()
	}
	return shards, int((lo*int64(d.lanes)+int64(lane))/int64(d.batch)) - d.firstStep
}

// streamLocked returns the order of the shards in the given epoch. It caches the latest result.
func (d *Sampler) streamLocked(epoch int) *stream {
	// If the shards are not reshuffled in each epoch, all epochs that use the same records have the same shard order,
	// and can share the cached result.
	if !d.shuffle || d.sticky {
		epoch %= d.draws
	}
	if d.stream != nil && d.stream.epoch == epoch {
		return d.stream
	}
	s := &stream{epoch: epoch, first: d.drawStart(epoch), order: make([]int, 0, len(d.shards)/d.draws+2)}
	// An epoch may use only a part of the dataset (see SetEpochs). This function counts how many records of a shard lie
	// within that part.
	drawn := func(k int) int64 {
		return min(d.shards[k].First+d.shards[k].Records, s.first+d.records) - max(d.shards[k].First, s.first)
	}
	for k := range d.shards {
		if drawn(k) > 0 {
			s.order = append(s.order, k)
		}
	}
	s.start = make([]int64, len(s.order)+1)
	if d.shuffle {
		philox.New(d.seed, philox.Shards, epoch, 0, 0).Shuffle(len(s.order), func(i, j int) {
			s.order[i], s.order[j] = s.order[j], s.order[i]
		})
	}
	for i, k := range s.order {
		s.start[i+1] = s.start[i] + drawn(k)
	}
	d.stream = s
	return s
}

// windowLocked returns the permutation of the n records in a lane's shuffle window w, or nil if the sampler does not
// shuffle.
func (d *Sampler) windowLocked(epoch, lane int, w, n int64) []int32 {
	if !d.shuffle {
		return nil
	}
	p := &d.perm[lane]
	if p.epoch == epoch && p.number == w {
		return p.at
	}
	if int64(cap(p.at)) < n {
		p.at = make([]int32, n)
	}
	p.epoch, p.number, p.at = epoch, w, p.at[:n]
	for i := range p.at {
		p.at[i] = int32(i)
	}
	at := p.at
	philox.New(d.seed, philox.Window, epoch, int(w), lane).Shuffle(int(n), func(i, j int) {
		at[i], at[j] = at[j], at[i]
	})
	return at
}

// find returns the index, within s.order, of the shard that contains the given position of the stream.
func (s *stream) find(p int64) int {
	return sort.Search(len(s.order), func(i int) bool { return s.start[i+1] > p })
}

// record returns the number of the record at position p in the epoch's sequence of concatenated shards.
func (s *stream) record(shards []Shard, p int64) int64 {
	i := s.find(p)
	return max(shards[s.order[i]].First, s.first) + p - s.start[i]
}
