// Package recordstore holds the encoded records of a split, readable at random. A table has one column
// for each shard.Plane. A column of fixed size stores record i at i*stride; one of variable length
// stores an index and the values without padding. Tables stay in memory up to MemoryLimit, and
// otherwise go to temporary files.
//
// A stored shard is a part of a table in one file: each column in turn, and of one with variable
// length first the index, then the values. The offsets of the index are those of the whole table, or of the
// shard alone if it is preshuffled.
package recordstore

import (
	"cmp"
	"os"
)

// MemoryLimit is the number of bytes that the columns of a table may hold in memory before
// they go to files.
const MemoryLimit = 64 << 20

// Store says where tables are kept.
type Store struct {
	Spill string // the directory of temporary files; "" is that of the system
	Limit int64  // bytes of memory that tables may still take
	// Records is the expected size of the table that Fill makes, or 0. With it, memory is allocated
	// once, and a table that is too large goes to files at once.
	Records int64
}

// directory returns where tables that memory does not hold are written.
func (e *Store) directory() string { return cmp.Or(e.Spill, os.TempDir()) }
