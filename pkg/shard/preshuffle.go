package shard

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// The permutation of a preshuffled split is a Feistel network on the smallest square that holds its records. It is
// applied again while the result is not a record (cycle walking). It needs no memory, and depends only on the number of
// records, so jobs with different seeds share their shards. Hashes of models depend on it, so it must never change.

const feistelRounds = 4

// FileIndex returns the index that a stored record has among the split's records in the order of the files.
// Both are from 0 to Records-1, and are equal unless the split is preshuffled.
func (m *Manifest) FileIndex(stored int64) int64 {
	return m.permute(stored, func(row, column, side int64) (int64, int64) {
		for round := range feistelRounds {
			row, column = column, (row+roundOffset(round, column, side))%side
		}
		return row, column
	})
}

// StoredIndex is the inverse of FileIndex.
func (m *Manifest) StoredIndex(inFile int64) int64 {
	return m.permute(inFile, func(row, column, side int64) (int64, int64) {
		for round := feistelRounds - 1; round >= 0; round-- {
			row, column = (column+side-roundOffset(round, row, side))%side, row
		}
		return row, column
	})
}

// permute restricts a permutation of the square to the records.
func (m *Manifest) permute(i int64, square func(row, column, side int64) (int64, int64)) int64 {
	if !m.Preshuffled || i < 0 || i >= m.Records {
		return i
	}

	side := int64(math.Ceil(math.Sqrt(float64(m.Records))))
	for {
		row, column := square(i/side, i%side, side)
		if i = row*side + column; i < m.Records {
			return i
		}
	}
}

// roundOffset is the round function, with values from 0 to side-1.
func roundOffset(round int, half, side int64) int64 {
	return int64(philox.New(0, philox.Records, 0, round, 0).Uint32(uint64(half))) * side >> 32
}
