package tables

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// numbering tells serial numbers, which stay with their rows, from row numbers, which each export assigns afresh.
//
// A table whose ids have gaps has serial numbers. So does one that lacks the first of a model's ids, and goes on from
// there. Any other table must prove it, with a column in which all of the model's ids still have their old values.
type numbering struct {
	idAt    int
	columns columnSet
	limit   uint64 // Rows with a higher number are left out of the sums.

	hasWords     bool // Some id does not end in a number.
	first, last  uint64
	rows, summed int64
	sums         []uint32 // for each column, over the hashes of each value together with its row's number
	previous     []uint64
	// The newest rows of a table may be removed without leaving a gap, so the sums are also kept for the older rows.
	// recent is replaced whenever the table has grown by an eighth, and older is the value that it had before.
	older, recent partialSums
	varies        []bool
}

// partialSums holds the sums of a table's first rows, and the highest number among them.
type partialSums struct {
	rows int64
	last uint64
	sums []uint32
}

func newNumbering(idAt int, columns columnSet) *numbering {
	return &numbering{idAt: idAt, columns: columns, limit: math.MaxUint64,
		sums: make([]uint32, len(columns)), previous: make([]uint64, len(columns)), varies: make([]bool, len(columns))}
}

// see adds the current row.
func (n *numbering) see(rows *tablefile.Rows) {
	if n.hasWords {
		return
	}
	// An id such as row17 counts as a number too, and so does 17.0.
	id := strings.TrimSuffix(strings.TrimSpace(rows.Field(n.idAt)), ".0")
	number, err := strconv.ParseUint(id[len(strings.TrimRight(id, "0123456789")):], 10, 63)
	if err != nil {
		n.hasWords = true
		return
	}

	// Rows without a target are not seen here, but they have numbers too.
	if n.rows == 0 {
		n.first = number - min(number, uint64(rows.Number))
	}
	n.first, n.last = min(n.first, number), max(n.last, number)
	n.rows = rows.Number + 1
	if number > n.limit {
		return
	}
	for i := range n.columns {
		value := n.columns[i:i+1].fingerprint(rows, ToDecimals)
		n.sums[i] += uint32(stats.FingerprintWord(value + number))
		n.varies[i] = n.varies[i] || n.summed > 0 && value != n.previous[i]
		n.previous[i] = value
	}
	n.summed++
	if n.summed > n.recent.rows+n.recent.rows/8 {
		n.older, n.recent = n.recent, partialSums{n.summed, n.last, slices.Clone(n.sums)}
	}
}

// result returns what a model stores. names holds the names of the table's columns.
//
// It returns nil unless the ids are numbers that fill at least half of their range. The lowest and the highest of other
// ids, such as phone numbers, would identify two records.
func (n *numbering) result(names []string) *shard.Numbers {
	if n.hasWords || n.last-n.first >= 2*uint64(n.rows) {
		return nil
	}
	numbers := func(last uint64, sums []uint32) *shard.Numbers {
		named := map[string]uint32{}
		for i, sum := range sums {
			if n.varies[i] { // A constant column would agree under any numbering.
				named[names[n.columns[i].at]] = sum
			}
		}
		return &shard.Numbers{First: n.first, Last: last, Columns: named}
	}
	all := numbers(n.last, n.sums)
	all.Older = numbers(n.older.last, n.older.sums)
	return all
}

// mayBeAfresh reports whether nothing shows that the ids are the serial numbers of a model's table.
func (n *numbering) mayBeAfresh(names []string, old *shard.Numbers) bool {
	now := n.result(names)
	switch {
	case now == nil || now.Last-now.First >= uint64(n.rows):
		return false
	case old == nil:
		return true
	case old.First < now.First && now.First <= old.Last+1:
		return false
	}
	for name, sum := range now.Columns {
		if before, ok := old.Columns[name]; ok && before == sum {
			return false
		}
	}
	return true
}
