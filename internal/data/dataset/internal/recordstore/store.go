// Package recordstore stores the encoded records of a split for random access.
//
// A Table has one column for each shard.Plane. A fixed-size column stores record i at offset i*stride. A
// variable-length column stores an index of offsets, and the values without padding. A table stays in memory if it fits
// within MemoryLimit, and otherwise spills to temporary files.
//
// A stored shard is a range of a table's records in a single file. The file holds the columns one after another, and a
// variable-length column has its index before its values. The offsets in the index are relative to the whole table,
// except in a preshuffled shard, where they are relative to the shard.
package recordstore

import (
	"cmp"
	"os"
)

// MemoryLimit is the number of bytes that a table may keep in memory before its columns spill to temporary files.
const MemoryLimit = 64 << 20

// Store decides whether tables are kept in memory or in temporary files.
type Store struct {
	Spill string // directory for temporary files; "" selects the system default
	Limit int64  // remaining memory budget for tables, in bytes
	// Records is the expected number of records in the table that Fill creates, or 0 if it is unknown. Setting it lets
	// Fill allocate memory only once, and write a table that is too large directly to files.
	Records int64
}

// directory returns the directory for the temporary files of tables that do not fit in memory.
func (e *Store) directory() string { return cmp.Or(e.Spill, os.TempDir()) }
