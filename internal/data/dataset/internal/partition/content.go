package partition

import (
	"cmp"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
)

// Content makes a Plan draw records by their content instead of their number, so that a record keeps its place in the
// draw when the data around it change.
//
// A seeded hash of a record's inputs gives it a position between 0 and 1. In each class or bin, the records with the
// lowest positions go to the test set, and the next ones to the validation set. All training records therefore lie
// above some bound, which the model records. A job that continues the model holds out only records below that bound.
//
// There is one bound for all classes, because a record may have been given another class since. The bound is thus
// lower than the held-out fraction. A floor keeps it from falling below half of that fraction (see floor.go).
//
// A record may have two hashes, of its id and of its inputs, because nobody knows which of them will change (see
// second.go).
type Content struct {
	// Below is the bound of the earlier models, or 1 if any record may be held out. Seed is the seed of the positions
	// that it refers to.
	Below float64
	Seed  uint64
	// Together reports whether records with equal hashes stay in one split, given the number of records and of distinct
	// hashes. Otherwise each copy gets a position of its own.
	Together func(records, distinct int) bool

	gaps    []int   // the gaps of the earlier models, in ascending order
	newGaps []int   // the gaps that the training records of this plan make
	floor   float64 // records below this position are held out if at all possible

	hashes  []uint64 // the hash of each record, indexed by its number
	second  secondHashes
	earlier [][]placed // the records of each earlier call of Draw, sorted by position
	lowest  float64    // the lowest position of a training record so far, apart from those in gaps
}

// NewContent returns a Content with the bound and the gaps of the earlier models, their seed, and the rule MostlyDistinct.
func NewContent(below float64, gaps []int, seed uint64) *Content {
	return &Content{Below: below, Seed: seed, Together: MostlyDistinct, gaps: slices.Sorted(slices.Values(gaps)), lowest: 1}
}

// Some data have few distinct inputs, so that new records repeat the training records as a matter of course. That is
// assumed if there are fewer than FewDistinct, or if each occurs more than ManyRepeats times.
const (
	FewDistinct = 20
	ManyRepeats = 10
)

// MostlyDistinct is the usual rule for Content.Together. It is false for data with few distinct inputs.
func MostlyDistinct(records, distinct int) bool {
	return records == distinct || distinct >= FewDistinct && records <= ManyRepeats*distinct
}

// SetHash sets the hash of a record's inputs, or of its group. Every record that is added to the plan needs one.
func (c *Content) SetHash(number int64, hash uint64) {
	c.hashes = append(c.hashes, make([]uint64, max(int(number)+1-len(c.hashes), 0))...)
	c.hashes[number] = hash
}

// placed is a record with its position, as a fraction of 2⁶⁴.
type placed struct {
	position uint64
	record
}

func positionOf(hash, seed uint64) uint64 {
	return stats.FingerprintWord(hash ^ stats.FingerprintWord(seed))
}

func fraction(position uint64) float64 { return float64(position>>11) / (1 << 53) }

func (c *Content) place(r record, seed uint64) placed {
	position := positionOf(c.hashes[r.number], seed)
	if c.second.inUse {
		position = min(position, positionOf(c.second.hashes[r.number], seed))
	}
	return placed{position, r}
}

// position returns the position of a record on the scale of c.Below.
func (c *Content) position(r record) float64 {
	return fraction(c.place(r, c.Seed).position)
}

// mayHold reports whether a record may be held out. A plan without a Content may hold out any record.
func (c *Content) mayHold(r record) bool {
	if c == nil || c.Below == 1 {
		return true
	}
	position := c.position(r)
	if position >= c.Below {
		return false
	}
	_, inGap := slices.BinarySearch(c.gaps, cellOf(position))
	return !inGap
}

// sort sorts records by their position for a seed, and also returns them with these positions. Copies are sorted by
// their key, so that the order of the file does not decide which class is held out.
func (c *Content) sort(records []record, seed uint64) []placed {
	// Positions are spread evenly enough that a counting sort by their high bits leaves only short runs to compare.
	buckets := uint64(len(records)/8 + 1)
	bucket := func(r placed) uint64 { return (r.position >> 32) * buckets >> 32 }
	next := make([]uint32, buckets+1)
	for _, r := range records {
		next[bucket(c.place(r, seed))+1]++
	}
	for i := range buckets {
		next[i+1] += next[i]
	}
	all := make([]placed, len(records))
	for _, r := range records {
		p := c.place(r, seed)
		all[next[bucket(p)]] = p
		next[bucket(p)]++
	}

	start := uint32(0)
	for _, end := range next[:buckets] {
		slices.SortFunc(all[start:end], comparePlaced)
		start = end
	}
	for i, p := range all {
		records[i] = p.record
	}
	return all
}

func comparePlaced(a, b placed) int {
	return cmp.Or(cmp.Compare(a.position, b.position), cmp.Compare(a.key, b.key), cmp.Compare(a.number, b.number))
}

// hashOfCopy returns the hash of a record that follows n others with the given hash, if copies are drawn separately.
func hashOfCopy(hash uint64, n int) uint64 {
	if n == 0 {
		return hash
	}
	return stats.FingerprintWord(hash + uint64(n))
}

// settleCopies deals with the records of p that have equal hashes. Either all but the first follow that one, and are
// removed from p.records, or each gets a hash of its own.
func (p *Plan) settleCopies() {
	c := p.Content
	c.second.inUse = false // Copies are recognized by the first hash.
	all := c.sort(p.records, c.Seed)
	distinct := 0
	for i := range all {
		if i == 0 || all[i].position != all[i-1].position {
			distinct++
		}
	}
	together := c.Together(len(all), distinct)

	p.records = p.records[:0]
	first := 0
	for i, r := range all {
		if r.position != all[first].position {
			first = i
		}
		switch leader := c.firstOfEarlier(all[first]); {
		case together && leader != r:
			p.Follow(int64(r.number), int64(leader.number))
			c.second.follow(r.record, leader.record)
			continue
		case i > first:
			c.hashes[r.number] = hashOfCopy(c.hashes[r.number], i-first)
		}
		p.records = append(p.records, r.record)
	}
	c.earlier = append(c.earlier, all)
	c.second.useFor(p.records)
}

// firstOfEarlier returns the first copy of r from an earlier call of Draw, or r itself if there is none.
func (c *Content) firstOfEarlier(r placed) placed {
	for _, part := range c.earlier {
		i, found := slices.BinarySearchFunc(part, r.position, func(p placed, position uint64) int { return cmp.Compare(p.position, position) })
		if found {
			return part[i]
		}
	}
	return r
}

// affordable returns the factor by which both held-out sets must shrink, because too few of the records may be held out.
// The test set would otherwise leave nothing for the validation set.
func (p *Plan) affordable() float64 {
	if p.Content == nil || p.Content.Below == 1 || len(p.records) == 0 {
		return 1
	}
	allowed := 0
	for _, r := range p.records {
		if p.Content.mayHold(r) {
			allowed++
		}
	}
	return min(float64(allowed)/float64(len(p.records))/p.heldFraction(), 1)
}

// completeValidation gives the validation set one record of each class that it lacks, and returns the records that are
// left for training. If few records of a class may be held out, the test set may have taken them all. A class keeps at
// least one record in each of the other sets.
func (p *Plan) completeValidation(classes int) (training []record) {
	counts := make([]Sizes, classes)
	for _, r := range p.records {
		counts[r.key][p.roles[r.number]]++
	}

	// The test set has the lowest positions, so in descending order it gives up a record only as a last resort.
	p.Content.sort(p.records, p.Content.Seed)
	for _, r := range slices.Backward(p.records) {
		role, class := p.roles[r.number], &counts[r.key]
		switch {
		case class[InValidation] == 0 && class[role] > 1 && p.Content.mayHold(r):
			if role == InTest {
				p.sizes[InTest]--
			}
			p.Place(int64(r.number), InValidation)
			class[InValidation]++
		case role == InTraining:
			training = append(training, r)
		}
	}
	return training
}

// heldFraction returns the fraction of the records that the test set and the validation set ask for together.
func (p *Plan) heldFraction() float64 {
	return p.Test.Fraction + float64((1-p.Test.Fraction)*p.Validation.Fraction)
}

// lowestGroups holds out whole groups in the order of their positions. It passes over a group that would not bring the
// held-out set closer to its size, but takes the smallest one if all are too large.
func (d *draw) lowestGroups() {
	d.content.sort(d.records, d.Seed)
	sizes, missing := d.counts(), d.size(len(d.records))
	held, smallest := make([]bool, d.keys), -1
	for i, r := range d.records {
		if i > 0 && r.key == d.records[i-1].key || !d.content.mayHold(r) {
			continue
		}
		if smallest < 0 || sizes[r.key] < sizes[smallest] {
			smallest = int(r.key)
		}
		if !held[r.key] && sizes[r.key] < 2*missing {
			held[r.key] = true
			missing -= sizes[r.key]
		}
	}
	if smallest >= 0 && !slices.Contains(held, true) {
		held[smallest] = true
	}

	for _, r := range d.records {
		if held[r.key] {
			d.hold(r)
		}
	}
}
