package partition

import "math/bits"

// RowSet is a set of rows by their numbers.
type RowSet struct {
	words  []uint64
	before []int64 // how many are in the words before each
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

// Count makes rank ready. No row may be added after it.
func (s *RowSet) Count() {
	n := int64(0)
	for _, word := range s.words {
		s.before = append(s.before, n)
		n += int64(bits.OnesCount64(word))
	}
}

// Rank returns how many rows of the set are before one of it.
func (s *RowSet) Rank(row int64) int64 {
	return s.before[row/64] + int64(bits.OnesCount64(s.words[row/64]&(1<<(row%64)-1)))
}
