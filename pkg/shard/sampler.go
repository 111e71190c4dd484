package shard

import (
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// Sampler answers which records lane v uses in step s of epoch e. The answers depend only
// on the arguments of NewSampler, Sequential or ForRecords; the Sampler just caches the latest
// permutations. It is safe for concurrent use.
type Sampler struct {
	shards           []Shard
	records          int64 // of one draw
	draws            int
	window           int64
	unshuffledWindow int64 // the window without shuffling, which only bounds the shards that are open
	seed             uint64
	lanes            int
	batch            int
	shuffle          bool
	sticky           bool // every epoch has the stream of the first
	ordered          bool // position p is record p
	dropLast         bool
	firstEpoch       int // see StartAt
	firstStep        int

	mu     sync.Mutex // guards the fields below
	stream *stream    // the latest epoch
	perm   []laneWindow
	orders []laneOrder // only with KeepLanes
}

// stream is the order of the shards in one epoch.
type stream struct {
	epoch int
	first int64   // the first record of the draw, which may begin and end within shards
	order []int   // shard numbers
	start []int64 // start[i] is the stream position of the first record of order[i]; the last entry is the end
}

// laneWindow is the permutation of a lane's current window.
type laneWindow struct {
	epoch  int
	number int64 // -1: none yet
	at     []int32
}

// laneOrder is the order of a lane's windows in one epoch.
type laneOrder struct {
	epoch   int
	windows []int64
	last    int64 // the index in windows of the last window, which may be short
}

// NewSampler returns the sampler of a training set, whose records are shuffled anew in each
// epoch, depending on seed. globalBatch is the number of records per step, at least one
// per lane.
func NewSampler(m *Manifest, seed uint64, lanes, globalBatch int) (*Sampler, error) {
	d, err := Sequential(m, lanes, globalBatch)
	if err != nil {
		return nil, err
	}
	d.seed, d.shuffle = seed, true
	d.window = m.Window
	return d, nil
}

// Sequential returns the sampler of an evaluation: one pass without shuffling, in which
// lane v uses the v-th piece of the records in order. All epochs are the same.
func Sequential(m *Manifest, lanes, globalBatch int) (*Sampler, error) {
	if err := m.Validate(); err != nil {
		return nil, err
	}
	return newSampler(m.Shards, m.Records, min(m.Window, WindowFor(m.RecordBytes())), lanes, globalBatch)
}

func newSampler(shards []Shard, records, window int64, lanes, globalBatch int) (*Sampler, error) {
	if lanes < 1 || globalBatch < lanes {
		return nil, fmt.Errorf("global batch %d with %d lanes: a step needs at least one record per lane", globalBatch, lanes)
	}
	d := &Sampler{shards: shards, records: records, draws: 1, window: window, unshuffledWindow: window, lanes: lanes, batch: globalBatch}
	d.perm = make([]laneWindow, lanes)
	for i := range d.perm {
		d.perm[i].number = -1
	}
	return d, nil
}

// Lanes returns the number of lanes.
func (d *Sampler) Lanes() int { return d.lanes }

// Records returns the number of records in the manifest.
func (d *Sampler) Records() int64 { return d.records * int64(d.draws) }

// Endless reports whether there is more than one epoch. An evaluation has only one.
func (d *Sampler) Endless() bool { return d.shuffle || d.ordered }

// StepsPerEpoch returns the number of steps per epoch. The last may be short.
func (d *Sampler) StepsPerEpoch() int {
	b := int64(d.batch)
	return int((d.EpochRecords() + b - 1) / b)
}

// StepRecords returns the number of records in a step over all lanes.
func (d *Sampler) StepRecords(step int) int {
	lo, hi := d.positions(step)
	return int(hi - lo)
}

// LaneCount returns the number of records of a lane in a step.
func (d *Sampler) LaneCount(step, lane int) int {
	lo, hi := d.uses(step, lane)
	return int(hi - lo)
}

// MaxLaneCount returns the largest possible LaneCount.
func (d *Sampler) MaxLaneCount() int {
	most := int(min(d.records, int64(d.batch)))
	return (most + d.lanes - 1) / d.lanes
}

// positions returns the range of stream positions that a step covers. It is empty outside
// the epoch.
func (d *Sampler) positions(step int) (lo, hi int64) {
	if step < 0 || step >= d.StepsPerEpoch() {
		return 0, 0
	}
	lo = int64(d.firstStep+step) * int64(d.batch)
	return lo, min(lo+int64(d.batch), d.records)
}

// uses returns the range of a lane's uses that a step covers.
func (d *Sampler) uses(step, lane int) (lo, hi int64) {
	if lane < 0 || lane >= d.lanes {
		return 0, 0
	}
	a, b := d.positions(step)
	return d.upTo(a, lane), d.upTo(b, lane)
}

// upTo returns how many positions below p belong to lane.
func (d *Sampler) upTo(p int64, lane int) int64 {
	v := int64(d.lanes)
	return (p + v - 1 - int64(lane)) / v
}

// piece returns the start and length of the lane's piece of the stream.
func (d *Sampler) piece(lane int) (lo, n int64) {
	v := int64(d.lanes)
	l := int64(lane)
	// The lanes below this one have records/v records, the first records%v one more.
	lo = l*(d.records/v) + min(l, d.records%v)
	return lo, d.upTo(d.records, lane)
}

// MicroBatch returns the records of a lane in (epoch, step), in the order of their use,
// and reuses the memory of dst. A step or lane that does not exist has no records.
func (d *Sampler) MicroBatch(dst []int64, epoch, step, lane int) []int64 {
	dst = dst[:0]
	epoch += d.firstEpoch
	lo, hi := d.uses(step, lane)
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

// locateLocked returns the window that serves use i of a lane with n records, and the use at which
// that window begins. Windows are in the order of the stream, unless the stream repeats.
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
	missing := count*d.window - n // from the last window
	if after := (i + missing) / d.window; after > o.last {
		return o.windows[after], after*d.window - missing
	}
	return o.windows[slot], slot * d.window
}

// LaneShards returns the numbers of the shards that a lane reads in an epoch, in the
// order of the stream.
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

// WindowShards returns the shards of the windows from which a lane takes its records in a step, in
// the order of the stream. until is the first later step that takes records from another window, or
// StepsPerEpoch.
func (d *Sampler) WindowShards(epoch, step, lane int) (shards []int, until int) {
	epoch += d.firstEpoch
	lo, hi := d.uses(step, lane)
	if lo == hi { // only in the last step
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

// streamLocked returns the stream of epoch.
func (d *Sampler) streamLocked(epoch int) *stream {
	if !d.shuffle || d.sticky {
		epoch %= d.draws
	}
	if d.stream != nil && d.stream.epoch == epoch {
		return d.stream
	}
	s := &stream{epoch: epoch, first: d.drawStart(epoch), order: make([]int, 0, len(d.shards)/d.draws+2)}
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

// windowLocked returns the permutation of the n records in window w of a lane, or nil if
// records keep their order.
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

// find returns the index in order of the shard that contains stream position p.
func (s *stream) find(p int64) int {
	return sort.Search(len(s.order), func(i int) bool { return s.start[i+1] > p })
}

// record returns the record at stream position p.
func (s *stream) record(shards []Shard, p int64) int64 {
	i := s.find(p)
	return max(shards[s.order[i]].First, s.first) + p - s.start[i]
}
