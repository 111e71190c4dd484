package dataset

import (
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// points are the coded rows of a split, readable in any order.
type points struct {
	*table
	coder    *csvCoder
	rows     *rowSet // which rows they are
	lost     map[int64][]int
	bad      map[int64]*Error // of new records
	warnings map[int64][]Warning
	kept     [][]string
	scratch  [2][]byte
}

// readPoints reads and codes all rows of a split, in the order of the file.
func readPoints(e *env, c *csvCoder, kept []int) (p *points, err error) {
	p = &points{coder: c, rows: c.rows.part.rows, lost: map[int64][]int{}, bad: map[int64]*Error{}, warnings: map[int64][]Warning{}}
	row := &shard.Manifest{}
	for i, plane := range c.planes {
		row.Planes = append(row.Planes, shard.Plane{Type: shard.F32, Count: len(plane) / 4})
		p.scratch[i] = make([]byte, len(plane))
	}
	p.table, err = (&env{limit: e.limit}).fill(c.rows.src.name, row, func(put func(planes ...[]byte) error) error {
		for n := int64(0); ; n++ {
			_, err := c.next()
			if err == io.EOF {
				return nil
			}
			if row, _ := ofRow(err); row != nil && c.opts.unlabelled {
				p.bad[n] = row
			} else if err != nil {
				return err
			} else if lost := c.lost(); len(lost) > 0 {
				p.lost[n] = lost
			}
			if err == nil && len(c.rowWarnings) > 0 {
				p.warnings[n] = c.rowWarnings
			}
			if len(kept) > 0 {
				p.kept = append(p.kept, c.rows.take(kept))
			}
			if err := put(c.planes...); err != nil {
				return err
			}
		}
	})
	return p, err
}

// lost returns the inputs that are missing in the row.
func (c *csvCoder) lost() (inputs []int) {
	for i, col := range c.inputs {
		if c.rows.missing(col.at, c.rows.field(col.at)) {
			inputs = append(inputs, i)
		}
	}
	return inputs
}

// lostTarget reports whether the target is among the lost inputs.
func (c *csvCoder) lostTarget(inputs []int) bool {
	return slices.ContainsFunc(inputs, func(i int) bool { return c.inputs[i].Name == c.opts.Target })
}

// refill gives lost inputs of a coded row those of the row before it.
func (c *csvCoder) refill(row, before []byte, lost []int) {
	first := 0
	for i, col := range c.inputs {
		if end := first + 4*col.width; slices.Contains(lost, i) {
			copy(row[first:end], before[first:end])
		}
		first += 4 * col.width
	}
}

// empty codes a row of which everything is missing.
func (c *csvCoder) empty(row []byte) {
	clear(row)
	for _, col := range c.inputs {
		if col.Fill != nil {
			col.Encode(row[:0], encoder.Value{Number: *col.Fill})
		}
		row = row[4*col.width:]
	}
}

// at returns the coded planes of row n of the file, which hold until the next call.
func (p *points) at(n int64) (x, target []byte, err error) {
	if x, err = p.planes[0].view(p.scratch[0], n, 1); err == nil && len(p.planes) > 1 {
		target, err = p.planes[1].view(p.scratch[1], n, 1)
	}
	return x, target, err
}
