package stats

import "slices"

// maxDistinct is the number of fingerprints that Distinct keeps.
const maxDistinct = 2048

// Distinct counts distinct values by adaptive sampling (Wegman): it keeps the fingerprints whose
// first bits are 0, and asks for one more bit whenever it is full. It is exact up to maxDistinct
// values; beyond that the standard error is about 3 %. The zero value is empty.
type Distinct struct {
	slots    []uint64 // an open-addressing set of fingerprints, whose lowest bit is set; 0 is free
	repeated []bool   // of each slot
	size     int
	bits     int
}

// Add adds the fingerprint of a value.
func (d *Distinct) Add(print uint64) {
	if print>>(64-d.bits) != 0 {
		return
	}
	if 2*d.size >= len(d.slots) {
		d.rebuild(max(2*len(d.slots), 16))
	}
	for d.insert(print|1, false); d.size > maxDistinct; {
		d.bits++
		d.rebuild(len(d.slots))
	}
}

func (d *Distinct) insert(print uint64, repeated bool) {
	mask := uint64(len(d.slots) - 1)
	i := print >> 1 & mask
	for d.slots[i] != 0 && d.slots[i] != print {
		i = (i + 1) & mask
	}
	if d.slots[i] == 0 {
		d.slots[i], d.repeated[i] = print, repeated
		d.size++
	} else {
		d.repeated[i] = true
	}
}

// rebuild moves the fingerprints that are still sampled to a table of n slots, a power of two.
func (d *Distinct) rebuild(n int) {
	old := *d
	d.slots, d.repeated, d.size = make([]uint64, n), make([]bool, n), 0
	for i, print := range old.slots {
		if print != 0 && print>>(64-d.bits) == 0 {
			d.insert(print, old.repeated[i])
		}
	}
}

// Count returns the number of distinct values among the total that were added.
func (d *Distinct) Count(total int64) (n int64, exact bool) {
	n = int64(d.size) << d.bits
	if d.bits > 0 && !slices.Contains(d.repeated, true) && 10*n >= 9*total { // no value was seen twice
		n = total
	}
	return min(n, total), d.bits == 0
}
