package shard

import (
	"math"

	"github.com/lockstep-ml/lockstep/internal/numerics/philox"
)

// A preshuffled split stores its records in a fixed pseudorandom order. The permutation is a Feistel network on the
// cells of the smallest square grid that holds all records. If the result is not a valid record number, the network is
// applied again (cycle walking).
//
// This permutation needs no memory. It depends only on the number of records, so jobs with different seeds can share
// their shards. The hashes of trained models depend on it, so it must never change.

const feistelRounds = 4

// FileIndex converts the index of a record in the shards to the index that the record has in the split's input files.
// Both indexes range from 0 to Records-1. They are equal unless the split is preshuffled.
func (m *Manifest) FileIndex(stored int64) int64 {
	return m.permute(stored, func(row, column, side int64) (int64, int64) {
		for round := range feistelRounds {
			row, column = column, (row+roundOffset(round, column, side))%side
		}
		return row, column
	})
}

// StoredIndex converts the index of a record in the split's input files to its index in the shards. It is the inverse
// of [Manifest.FileIndex].
func (m *Manifest) StoredIndex(inFile int64) int64 {
	return m.permute(inFile, func(row, column, side int64) (int64, int64) {
		for round := feistelRounds - 1; round >= 0; round-- {
			row, column = (column+side-roundOffset(round, row, side))%side, row
		}
		return row, column
	})
}

// permute maps a record index to another record index by cycle walking. The records are laid out on a square grid,
// which may have more cells than there are records. The function square permutes the cells of that grid, and permute
// applies it repeatedly until the result is a valid record index.
func (m *Manifest) permute(i int64, square func(row, column, side int64) (int64, int64)) int64 {
	if !m.Preshuffled || i < 0 || i >= m.Records {
		return i
	}

	side := int64(math.Ceil(math.Sqrt(float64(m.Records))))
	for {
		row, column := square(i/side, i%side, side)
		i = row*side + column
		if i < m.Records {
			return i
		}
	}
}

// roundOffset is the round function of the Feistel network. It returns a pseudorandom value from 0 to side-1.
func roundOffset(round int, half, side int64) int64 {
	return int64(philox.New(0, philox.Records, 0, round, 0).Uint32(uint64(half))) * side >> 32
}
