package partition

import (
	"math"
	"slices"
)

// This file keeps a few unlucky records from deciding the bound of a Content.
//
// A small class can have more low positions than its quota of held-out records. If the bound were simply the lowest
// position of a training record, data with many small classes would leave almost nothing that a later job could hold
// out. The plan therefore holds out the records below a floor even if their class then exceeds its quota. The floor is
// half of the held-out fraction, so it does not affect a large class, whose quota covers those records anyway.
//
// Some records below the floor must still be trained on, such as the only record of a class, or a group that is too
// large to hold out. Each of them makes a gap, a narrow range of positions that later jobs do not hold out. A gap does
// not name a class, so it remains valid if the record gets another label.

// GapCells is the number of equal ranges into which the positions are divided. A gap is the index of such a range.
const GapCells = 10000

func cellOf(position float64) int { return int(position * GapCells) }

// isBelowFloor reports whether a record should be held out regardless of the quota of its class or bin.
func (c *Content) isBelowFloor(r record) bool {
	return c != nil && c.position(r) < c.floor && c.mayHold(r)
}

// raiseFloor sets the floor for the draw of one set. held is the fraction of all records that this set and the sets
// before it hold out. The floor of the test set thus does not depend on whether the job has a validation set.
func (c *Content) raiseFloor(held float64, seed uint64) {
	// With another seed, the set does not take the lowest positions, so a floor would change the draw of every class.
	if c != nil && (seed == c.Seed || c.Below < 1) {
		if c.second.inUse { // Twice as many records lie below a low position.
			held /= 2
		}
		c.floor = max(c.floor, held/2)
	}
}

// reserve counts the records below the floor that each class or bin must hold out, and takes them out of quotas. If a
// class or bin exceeds its quota, the others give up as many records, in proportion to what is left of their quotas.
// If the quotas cover every class, no class gives up its last record, even if the set then grows a little. reserve also
// returns how many records remain to be drawn.
func (d *draw) reserve(wanted int, counts, quotas []int) (reserved []int, left int) {
	reserved = make([]int, d.keys)
	if d.content == nil {
		return reserved, wanted
	}

	// The floor never takes more than half of a class, nor more records than the job asks for.
	allowed, total := make([]int, d.keys), 0
	for _, r := range d.records {
		if d.content.mayHold(r) {
			allowed[r.key]++
		}
		if d.content.isBelowFloor(r) && reserved[r.key] < counts[r.key]/2 && total < d.maxSize {
			reserved[r.key]++
			total++
		}
	}

	coversAll := true
	for key := range quotas {
		quota := min(quotas[key], allowed[key])
		coversAll = coversAll && (quota > 0 || counts[key] == 0)
		quotas[key] = max(quota-reserved[key], 0)
	}
	left = max(wanted-total, 0)
	excess := sum(quotas) - left
	if !d.Stratify || excess <= 0 {
		return reserved, left
	}

	spare := slices.Clone(quotas)
	for key := range spare {
		if coversAll && reserved[key] == 0 {
			spare[key] = max(spare[key]-1, 0)
		}
	}
	if givenUp := min(excess, sum(spare)); givenUp > 0 {
		for key, n := range d.apportion(givenUp, spare, spare) {
			quotas[key] -= n
		}
	}
	return reserved, sum(quotas)
}

// noteTraining lowers the bound or adds gaps, so that later jobs do not hold out the given training records.
func (c *Content) noteTraining(records []record) {
	for _, r := range records {
		switch position := c.position(r); {
		case !c.mayHold(r): // The bound and the gaps of the earlier models already exclude this record.
		case position < c.floor:
			c.newGaps = append(c.newGaps, cellOf(position))
			if c.second.inUse { // The record's other position may be below the bound too.
				higher := max(positionOf(c.hashes[r.number], c.Seed), positionOf(c.second.hashes[r.number], c.Seed))
				c.newGaps = append(c.newGaps, cellOf(fraction(higher)))
			}
		default:
			c.lowest = min(c.lowest, position)
		}
	}
}

// Bound returns a position below which neither this plan nor the earlier models have a training record, except in the
// returned gaps. It is rounded down to two significant digits, because the exact position would identify a record.
func (c *Content) Bound() (below float64, gaps []int) {
	scale := 100.0
	for c.lowest*scale < 10 && scale < 1e9 {
		scale *= 10
	}
	below = min(math.Floor(c.lowest*scale)/scale, c.Below)

	for _, gap := range slices.Concat(c.gaps, c.newGaps) {
		if gap <= cellOf(below) {
			gaps = append(gaps, gap)
		}
	}
	slices.Sort(gaps)
	return below, slices.Compact(gaps)
}

func sum(numbers []int) (total int) {
	for _, n := range numbers {
		total += n
	}
	return total
}
