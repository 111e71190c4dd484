package tables

import (
	"context"
	"io"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/stats"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tablefile"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// Ids that run 1, 2, 3, … may be serial numbers, which stay with their rows, or row numbers, which the next export assigns
// afresh. One table cannot show which they are, but the next one can. If its ids have gaps or another order, they are
// serial numbers. Otherwise they are so only if the old numbers still have their old values in most columns.
//
// The model therefore stores a checksum of each whole column. Checksums of smaller parts would reveal more changes, but
// they would also tell a reader of the model file which records it was trained on.

// maxSummedColumns limits the number of checksums.
const maxSummedColumns = 64

// numbering computes the checksums of a table's columns, and finds out whether its ids are the numbers of its rows.
type numbering struct {
	idAt    int
	isOther bool // Some id is not the number of its row.
	rows    int64

	columns columnSet
	names   []string
	sums    []uint32
}

func newNumbering(o *CSV, idAt int, rows *tablefile.Rows) *numbering {
	inputs, targets := inputsAndTargets(o, rows)
	columns := append(targets, inputs...)
	columns = columns[:min(len(columns), maxSummedColumns)]
	return &numbering{idAt: idAt, columns: columns, names: rows.Names, sums: make([]uint32, len(columns))}
}

// see adds the current row. It leaves the row out of the checksums if its id is above last.
func (n *numbering) see(rows *tablefile.Rows, last int64) {
	n.isOther = n.isOther || cellOf(rows, n.idAt, core.ColNumber).Number != float64(rows.Number+1)
	if n.isOther || rows.Number >= last {
		return
	}

	n.rows = rows.Number + 1
	var hasher rowHasher
	for i := range n.columns {
		value := hasher.content(n.columns[i:i+1], rows)
		n.sums[i] += uint32(stats.FingerprintWord(value + uint64(rows.Number)))
	}
}

// result returns the checksums, or nil if the ids are not the numbers of the rows.
func (n *numbering) result() *shard.Numbered {
	if n == nil || n.isOther {
		return nil
	}
	checksums := map[string]uint32{}
	for i, c := range n.columns {
		checksums[n.names[c.at]] = n.sums[i]
	}
	return &shard.Numbered{Rows: n.rows, Checksums: checksums}
}

// IsRenumbered reports whether the column id numbers the rows of a table afresh, so that its values belonged to other rows
// in a model's table. old is that model's shard.Unseen.Numbered.
func IsRenumbered(ctx context.Context, o *CSV, e *core.Env, whole core.Split, id string, old *shard.Numbered) (bool, error) {
	if old == nil {
		old = &shard.Numbered{}
	}
	s := csvSource{WithDefaults(o), e, whole}
	var n *numbering
	err := s.eachCounted(ctx, func(rows *tablefile.Rows) error {
		if n == nil {
			n = newNumbering(s.opts, rows.Index()[id], rows)
		}
		n.see(rows, old.Rows)
		if n.isOther {
			return io.EOF
		}
		return nil
	})
	now := n.result()
	if err != nil || now == nil {
		return false, err
	}

	unchanged := 0
	for name, sum := range old.Checksums {
		if now.Checksums[name] == sum {
			unchanged++
		}
	}
	return unchanged == 0 || 2*unchanged < len(old.Checksums), nil
}
