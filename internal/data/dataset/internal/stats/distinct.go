package stats

import "slices"

// These constants limit how many fingerprints (hashes of values) a Distinct keeps. The lower limit applies if
// Distinct.Small is set.
const (
	maxDistinct   = 2048
	smallDistinct = 128
)

// Distinct estimates the number of distinct values with Wegman's adaptive sampling. It keeps only the fingerprints that
// start with a certain number of zero bits, and increases that number whenever it is full. The count is exact up to
// maxDistinct values, and has a standard error of about 3% beyond that. The zero value is ready to use.
type Distinct struct {
	// Small limits the sketch to smallDistinct fingerprints, which raises the standard error to about 12%.
	Small bool
	// slots is an open-addressing hash set of fingerprints, in which 0 marks a free slot. The lowest bit of an entry is
	// set if the fingerprint was added more than once.
	slots []uint64
	size  int
	bits  int
}

// Add counts a value, given its fingerprint (a 64-bit hash).
func (d *Distinct) Add(print uint64) {
	if print>>(64-d.bits) != 0 {
		return
	}
	limit := maxDistinct
	if d.Small {
		limit = smallDistinct
	}
	if 2*d.size >= len(d.slots) && len(d.slots) < 2*limit {
		d.rebuild(max(16*len(d.slots), 16))
	}
	for d.insert(max(print, 2) &^ 1); d.size > limit; {
		d.bits++
		d.rebuild(len(d.slots))
	}
}

func (d *Distinct) insert(print uint64) {
	mask := uint64(len(d.slots) - 1)
	i := print >> 1 & mask
	for d.slots[i] != 0 && d.slots[i]>>1 != print>>1 {
		i = (i + 1) & mask
	}
	if d.slots[i] == 0 {
		d.slots[i] = print
		d.size++
	} else {
		d.slots[i] |= 1
	}
}

// rebuild rehashes the set into n slots, dropping the fingerprints that no longer have enough leading zero bits. n must
// be a power of two.
func (d *Distinct) rebuild(n int) {
	var buffer [maxDistinct + 2]uint64
	kept, limit := 0, ^uint64(0)>>d.bits
	for _, print := range d.slots {
		buffer[kept] = print
		if print-1 < limit {
			kept++
		}
	}
	if n != len(d.slots) {
		d.slots = make([]uint64, n)
	}
	// Clear even a newly allocated slice, because a fresh page that is read before it is written causes two page
	// faults.
	clear(d.slots)
	d.size = 0
	for _, print := range buffer[:kept] {
		d.insert(print)
	}
}

// Load prefetches the sketch into the CPU cache. Before hundreds of calls to Add, that is faster than taking a cache
// miss in each call. The return value has no meaning.
func (d *Distinct) Load() (sum uint64) {
	for i := 0; i < len(d.slots); i += 8 {
		sum += d.slots[i]
	}
	return sum
}

// Count estimates the number of distinct values, and reports whether the count is exact. total is the number of values
// that were added.
func (d *Distinct) Count(total int64) (n int64, exact bool) {
	n = int64(d.size) << d.bits
	repeated := func(print uint64) bool { return print&1 != 0 }
	// No sampled value occurred twice and the estimate is close to the total, so assume that all values are distinct.
	if d.bits > 0 && !slices.ContainsFunc(d.slots, repeated) && 10*n >= 9*total {
		n = total
	}
	return min(n, total), d.bits == 0
}
