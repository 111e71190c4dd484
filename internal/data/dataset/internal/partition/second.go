package partition

import "slices"

// secondHashes gives each record a second hash, so that a table's rows can be hashed both by their ids and by their
// inputs. The bound of the Content then holds for either hash.
//
// A record then has the lower of its two positions, so a training record lies above the bound by either hash. A later job
// can use whichever of them is unchanged. The price is that the bound is only about half as high.
type secondHashes struct {
	hashes    []uint64 // indexed by the number of the record; empty if the records have only one hash
	inUse     bool     // The records of the current draw have the lower of their two positions.
	uncovered bool     // The bound may miss the second hash of some training record.
}

// maxRepeated is the fraction of records with equal second hashes from which on they are taken to agree by chance.
const maxRepeated = 0.01

// SetSecondHash gives a record a second hash. Either all records of a plan need one, or none.
func (c *Content) SetSecondHash(number int64, hash uint64) {
	s := &c.second
	s.hashes = append(s.hashes, make([]uint64, max(int(number)+1-len(s.hashes), 0))...)
	s.hashes[number] = hash
}

// CoversSecondHashes reports whether the result of Bound also holds for the second hashes.
func (c *Content) CoversSecondHashes() bool { return len(c.second.hashes) > 0 && !c.second.uncovered }

// follow notes that r goes to the split of its leader, whatever its own position is.
func (s *secondHashes) follow(r, leader record) {
	if len(s.hashes) > 0 && s.hashes[r.number] != s.hashes[leader.number] {
		s.uncovered = true
	}
}

// useFor makes the draw of the given records go by both hashes.
//
// Records whose second hashes agree by chance must not be held out together. Each of them gets a hash of its own, which
// is the one that settleCopies gives it in a later plan.
func (s *secondHashes) useFor(records []record) {
	s.inUse = len(s.hashes) > 0
	if !s.inUse {
		return
	}
	sorted := make([]placed, len(records))
	for i, r := range records {
		sorted[i] = placed{s.hashes[r.number], r}
	}
	slices.SortFunc(sorted, comparePlaced)

	repeated := 0
	for i := 1; i < len(sorted); i++ {
		if sorted[i].position == sorted[i-1].position {
			repeated++
		}
	}
	if float64(repeated) < maxRepeated*float64(len(records)) {
		return
	}

	first := 0
	for i, r := range sorted {
		if r.position != sorted[first].position {
			first = i
		}
		s.hashes[r.number] = hashOfCopy(r.position, i-first)
	}
}
