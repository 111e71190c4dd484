package dataset

import (
	"fmt"
	"io"
	"slices"

	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/encoder"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/partition"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/store"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/timeseries"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

// window passes over the points of series, and makes a record of each run that is long
// enough. Points in time that have no row are rows of missing values.
type window struct {
	*points
	opts    *Series
	order   *timeseries.Order
	horizon int // 0 for new records: the last window is that of the newest rows
	f       func(*Record) error

	width         int        // bytes of an encoded row
	past          []byte     // encoded rows, from the one before the window to the newest
	numbers       []int64    // of these rows in the file
	fields        [][]string // the kept fields of these rows
	newest        []place    // of the window's last row and those after it
	seen          int        // rows of the series
	spoilt        int        // the last of them that no record may contain, counted from 1; or 0
	why           *Error     // what is wrong with it, for new records
	record        Record
	pending       []Warning // of the rows since the last record
	made, dropped int64     // records, and windows that missing values spoil
}

// place holds what is known of a row besides its inputs.
type place struct {
	line   int
	real   bool // the row is in the file
	kept   []string
	spoilt int // as window.spoilt was
	why    *Error
	target []byte // nil if it is missing
	known  []byte // the last target up to this row, or nil
}

// windows calls f with the records of the series.
func (o *Series) windows(t *timeseries.Order, p *points, f func(*Record) error) error {
	w := &window{points: p, opts: o, order: t, horizon: max(o.Horizon, 1), width: len(p.encoder.planes[0]), f: f}
	if p.encoder.opts.unlabelled {
		w.horizon = 0
	}
	rows := o.Window + w.horizon
	w.past, w.numbers, w.newest = make([]byte, (1+rows)*w.width), make([]int64, rows), make([]place, 1+w.horizon)
	w.fields = make([][]string, rows)
	for i := range t.Points {
		now := &t.Points[i]
		if now.Steps == 0 {
			w.seen, w.spoilt = 0, 0
			clear(w.newest)
		}
		for range min(int(now.Steps)-1, rows) {
			w.skip(now)
		}
		if err := w.add(now); err != nil {
			return err
		}
		if last := i+1 == len(t.Points) || t.Points[i+1].Steps == 0; last && w.horizon == 0 && w.seen < o.Window {
			if err := w.tooShort(now); err != nil {
				return err
			}
		}
	}
	if seen := p.encoder.seen; seen != nil && w.dropped > 0 {
		seen.warnings = append(seen.warnings, Warning{Field: "data.missing", File: seen.File,
			Message: fmt.Sprintf("%d of %d windows are left out as they lack a value; fill in the missing values", w.dropped, w.dropped+w.made)})
	}
	if w.made == 0 && w.horizon > 0 {
		return p.encoder.rows.Source.Errorf("makes no records for this set: window %d and horizon %d need %s in succession; give more rows, or a shorter window",
			o.Window, w.horizon, wording.Plural(rows, "row"))
	}
	return nil
}

// tooShort reports that a series has no window to predict from.
func (w *window) tooShort(last *timeseries.Point) error {
	which := ""
	if len(w.order.Series) > 1 {
		which = fmt.Sprintf("series %q ", w.order.Series[last.Series])
	}
	w.record.Number, w.record.Line, w.record.Kept = last.Row, last.Line, w.newest[0].kept
	w.record.Err = (*Error)(w.encoder.rows.Source.LineErrorf(last.Line, "%shas %s, but a record is a window of %d", which, wording.Plural(w.seen, "row"), w.opts.Window))
	return w.f(&w.record)
}

// shift makes room for a row and returns it, with the row before it in the series or nil.
func (w *window) shift(number int64) (row, before []byte) {
	copy(w.past, w.past[w.width:])
	copy(w.numbers, w.numbers[1:])
	w.numbers[len(w.numbers)-1] = number
	copy(w.fields, w.fields[1:])
	w.fields[len(w.fields)-1] = nil
	copy(w.newest, w.newest[1:])
	w.seen++
	newest := len(w.past) - w.width
	if w.seen > 1 {
		before = w.past[newest-w.width : newest]
	}
	return w.past[newest:], before
}

// skip adds a point in time that has no row; next is the row after it.
func (w *window) skip(next *timeseries.Point) {
	row, before := w.shift(next.Row)
	switch missing := w.encoder.opts.Missing; {
	case missing == "last" && before != nil:
		copy(row, before)
	case missing == "error" || missing == "drop":
		w.spoilt = w.seen
		w.why = (*Error)(w.encoder.rows.Source.LineErrorf(next.Line, "%s missing before %s; fill in what the window needs",
			wording.Are(int(next.Steps)-1, "point in time", "points in time"), w.order.Times.Write(next.At)))
	default:
		w.encoder.empty(row)
	}
	last := len(w.newest) - 1
	w.newest[last] = place{spoilt: w.spoilt, why: w.why, known: w.known()}
}

// known returns the last target before the newest row.
func (w *window) known() []byte {
	if n := len(w.newest); n > 1 {
		return w.newest[n-2].known
	}
	return nil
}

// add adds a row, and gives f the record that it completes.
func (w *window) add(p *timeseries.Point) error {
	n := w.rows.Rank(p.Row)
	x, target, err := w.at(n)
	if err != nil {
		return err
	}
	row, before := w.shift(p.Row)
	copy(row, x)
	w.pending = append(w.pending, w.warnings[n]...)
	lost := w.lost[n]
	if w.bad[n] != nil || len(lost) > 0 && w.encoder.opts.Missing == "drop" {
		w.spoilt, w.why = w.seen, w.bad[n]
	}
	if len(lost) > 0 && w.encoder.opts.Missing == "last" && before != nil {
		w.encoder.refill(row, before, lost)
	}
	now := place{line: p.Line, real: true, spoilt: w.spoilt, why: w.why, known: w.known()}
	if target != nil && !w.encoder.lostTarget(lost) {
		now.target = append([]byte(nil), target...)
		now.known = now.target
	}
	if len(w.kept) > 0 {
		now.kept = w.kept[n]
		w.fields[len(w.fields)-1] = now.kept
	}
	w.newest[len(w.newest)-1] = now
	if w.seen < len(w.numbers) {
		return nil
	}
	return w.emit()
}

// emit gives f the record that ends horizon rows before the newest, if there is one.
func (w *window) emit() error {
	last := &w.newest[0]
	now := &w.newest[w.horizon]
	spoilt := last.spoilt > w.seen-len(w.numbers)
	if !last.real || w.horizon > 0 && (spoilt || now.target == nil) {
		w.dropped++
		return nil
	}
	w.made++
	r := &w.record
	*r = Record{Number: w.numbers[0], Line: last.line, Kept: last.kept, planes: append(r.planes[:0], w.past[w.width:(1+w.opts.Window)*w.width])}
	r.Warnings, w.pending = w.pending, nil
	r.window = w.fields[:w.opts.Window]
	if spoilt {
		r.Err = last.why
	}
	if w.horizon > 0 {
		r.planes = append(r.planes, now.target)
		r.naive = last.known
	}
	return w.f(r)
}

// points are the encoded rows of a split, readable in any order.
type points struct {
	*store.Table
	encoder  *rowEncoder
	rows     *partition.RowSet // which rows they are
	lost     map[int64][]int
	bad      map[int64]*Error // of new records
	warnings map[int64][]Warning
	kept     [][]string
	scratch  [2][]byte
}

// readPoints reads and encodes all rows of a split, in the order of the file.
func readPoints(e *env, c *rowEncoder, kept []int) (p *points, err error) {
	p = &points{encoder: c, rows: c.rows.Part.Rows, lost: map[int64][]int{}, bad: map[int64]*Error{}, warnings: map[int64][]Warning{}}
	row := &shard.Manifest{}
	for i, plane := range c.planes {
		row.Planes = append(row.Planes, shard.Plane{Type: shard.F32, Count: len(plane) / 4})
		p.scratch[i] = make([]byte, len(plane))
	}
	p.Table, err = (&store.Store{Limit: e.Limit}).Fill(c.rows.Source.Name, row, func(put func(planes ...[]byte) error) error {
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
				p.kept = append(p.kept, c.rows.Take(kept))
			}
			if err := put(c.planes...); err != nil {
				return err
			}
		}
	})
	return p, err
}

// lost returns the inputs that are missing in the row.
func (c *rowEncoder) lost() (inputs []int) {
	for i, col := range c.inputs {
		if c.rows.Missing(col.at, c.rows.Field(col.at)) {
			inputs = append(inputs, i)
		}
	}
	return inputs
}

// lostTarget reports whether the target is among the lost inputs.
func (c *rowEncoder) lostTarget(inputs []int) bool {
	return slices.ContainsFunc(inputs, func(i int) bool { return c.inputs[i].Name == c.opts.Target })
}

// refill gives lost inputs of an encoded row those of the row before it.
func (c *rowEncoder) refill(row, before []byte, lost []int) {
	first := 0
	for i, col := range c.inputs {
		if end := first + 4*col.width; slices.Contains(lost, i) {
			copy(row[first:end], before[first:end])
		}
		first += 4 * col.width
	}
}

// empty encodes a row of which everything is missing.
func (c *rowEncoder) empty(row []byte) {
	clear(row)
	for _, col := range c.inputs {
		if col.Fill != nil {
			col.Encode(row[:0], encoder.Value{Number: *col.Fill})
		}
		row = row[4*col.width:]
	}
}

// at returns the encoded columns of row n of the file, which hold until the next call.
func (p *points) at(n int64) (x, target []byte, err error) {
	if x, err = p.Columns[0].View(p.scratch[0], n, 1); err == nil && len(p.Columns) > 1 {
		target, err = p.Columns[1].View(p.scratch[1], n, 1)
	}
	return x, target, err
}
