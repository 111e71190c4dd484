package stats

// maxDistinct is the number of fingerprints that Distinct keeps.
const maxDistinct = 2048

// Distinct counts distinct values by adaptive sampling (Wegman): it keeps the fingerprints whose
// first bits are 0, and asks for one more bit whenever it is full. It is exact up to maxDistinct
// values; beyond that the standard error is about 3 %. The zero value is empty.
type Distinct struct {
	counts map[uint64]int64
	bits   int
}

// Add adds the fingerprint of a value.
func (d *Distinct) Add(print uint64) {
	if print>>(64-d.bits) != 0 {
		return
	}
	if d.counts == nil {
		d.counts = map[uint64]int64{}
	}
	for d.counts[print]++; len(d.counts) > maxDistinct; {
		d.bits++
		for p := range d.counts {
			if p>>(64-d.bits) != 0 {
				delete(d.counts, p)
			}
		}
	}
}

// Count returns the number of distinct values among the total that were added.
func (d *Distinct) Count(total int64) (n int64, exact bool) {
	var sampled int64
	for _, count := range d.counts {
		sampled += count
	}
	n = int64(len(d.counts)) << d.bits
	if d.bits > 0 && sampled == int64(len(d.counts)) && 10*n >= 9*total { // no value was seen twice
		n = total
	}
	return min(n, total), d.bits == 0
}
