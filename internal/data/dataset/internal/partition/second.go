package partition

import "slices"

// secondHashes lets the bound of a Content hold for two hashes of each record, such as those of its id and its inputs.
//
// A record then has the lower of its two positions, so a training record lies above the bound by either hash. A later job
// can use whichever of them is unchanged. The price is that the bound is only about half as high.
type secondHashes struct {
	hashes    []uint64 // indexed by the number of the record; empty if the records have only one hash
	inUse     bool     // The records of the current draw have the lower of their two positions.
	uncovered bool     // The bound may miss the second hash of some training record.
}

// maxRepeated is the fraction of records with equal second hashes from which on those hashes are not used. Such records
// would be held out together, although they agree only by chance.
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

// useFor decides whether the given records are drawn by both hashes.
func (s *secondHashes) useFor(records []record) {
	if len(s.hashes) == 0 || len(records) == 0 {
		return
	}
	hashes := make([]uint64, len(records))
	for i, r := range records {
		hashes[i] = s.hashes[r.number]
	}
	slices.Sort(hashes)
	repeated := len(records) - len(slices.Compact(hashes))

	s.inUse = float64(repeated) < maxRepeated*float64(len(records))
	s.uncovered = s.uncovered || !s.inUse
}
