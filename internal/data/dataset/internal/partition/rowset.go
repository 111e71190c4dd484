package partition

import "math/bits"

// RowSet is a set of row numbers, stored as a bitmap.
type RowSet struct {
	words  []uint64
	before []int64 // before[i] is the number of bits set in words[:i].
}

// Add adds a row.
func (s *RowSet) Add(row int64) {
	for int64(len(s.words)) <= row/64 {
		s.words = append(s.words, 0)
	}
	s.words[row/64] |= 1 << (row % 64)
}

// Has reports whether a row is in the set.
func (s *RowSet) Has(row int64) bool {
	return row/64 < int64(len(s.words)) && s.words[row/64]&(1<<(row%64)) != 0
}

// Count builds the index that Rank needs. No rows may be added afterwards.
func (s *RowSet) Count() {
	n := int64(0)
	for _, word := range s.words {
		s.before = append(s.before, n)
		n += int64(bits.OnesCount64(word))
	}
}

// Rank returns how many rows in the set are smaller than row, which must itself be in the set.
func (s *RowSet) Rank(row int64) int64 {
	return s.before[row/64] + int64(bits.OnesCount64(s.words[row/64]&(1<<(row%64)-1)))
}
